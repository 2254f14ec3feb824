/**
 * Lets a purge finish before its store closes or its process exits. A purge takes several round trips, and a
 * cron job's last write is its release, so the purge that starts then would otherwise delete nothing.
 */
import { CLOSE_WITHIN_MS } from "../../core/tuning/constants.js";
import { withTimeout } from "./with-timeout.js";

/** Leaves the other half for closing the connection. */
const WAIT_MS = CLOSE_WITHIN_MS / 2;

export class PendingPurge {
  readonly #backend: string;
  #ended: Promise<void> | undefined;

  constructor(backend: string) {
    this.#backend = backend;
  }

  /** Returns `purging`. Until that settles, the timeout's timer keeps the process alive. */
  track(purging: Promise<void>): Promise<void> {
    // The caller gets the purge's error. After the timeout, the purge goes on for as long as the store does.
    this.#ended = withTimeout({ backend: this.#backend, timeoutMs: WAIT_MS }, () => purging).catch(
      () => undefined,
    );
    return purging;
  }

  /** Calls `close` once the latest purge has ended, or has had its time. */
  closeAfter(close: () => Promise<void>): Promise<void> {
    return this.#ended?.then(close) ?? close();
  }
}
