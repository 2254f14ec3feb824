/**
 * Keeps a client from going back to a primary that has been replaced, but is still running.
 *
 * Suppose A is cut off, and its standby B is promoted. A can no longer commit, but it still answers reads. A
 * host takes a job's lock on B, and a stale DNS answer then sends its read of the job record to A. The record
 * there doesn't show the run that another host has just finished on B, so the job would run twice.
 */
import type { Identity } from "./identity.js";
import { realTime } from "../../core/runtime/real-time.js";

export class Succession {
  readonly #quarantineMs: number;
  #replaced: string | undefined;
  #successorUsedAtMs = 0;

  constructor(quarantineMs: number) {
    this.#quarantineMs = quarantineMs;
  }

  /**
   * Call this before each statement. The old primary is accepted again once every lease from its successor
   * has ended, because an operator may have gone back to it on purpose.
   */
  admits({ origin, promotedFrom }: Pick<Identity, "origin" | "promotedFrom">): boolean {
    if (origin === this.#replaced && realTime.monotonicMs() - this.#successorUsedAtMs < this.#quarantineMs)
      return false;

    if (promotedFrom !== undefined) {
      this.#replaced = promotedFrom;
      this.#successorUsedAtMs = realTime.monotonicMs();
    }
    return true;
  }
}
