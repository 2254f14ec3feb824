/**
 * Notices waiters that only a costly wait queue knows; see rule 4 in `vote/fan-out.ts`.
 *
 * Suppose the backends are Redis, etcd and memcached, and one host is cut off from Redis. It waits on etcd,
 * while the others pass the key around on Redis and memcached. It would never get a turn, although a majority
 * answers it.
 */
import { after, instant, type Instant } from "../../protocol/time.js";
import type { KeyRecord } from "../../store/backend.js";
import type { LockerCore } from "../core.js";
import { NO_ENDPOINTS } from "../endpoint/endpoint-set.js";
import { hasCostlyQueue } from "../vote/hedging.js";

const CHECK_INTERVAL_MS = 500;
/** For this long after it has overtaken somebody, the locker's waiters use all queues. */
const FALLBACK_MS = 5_000;

export class OrderCheck {
  readonly #core: LockerCore;
  #dueAt = instant(0);
  #failedUntil = instant(0);

  constructor(core: LockerCore) {
    this.#core = core;
  }

  hasFailed(now: Instant): boolean {
    return now < this.#failedUntil;
  }

  /** For a call that has won `key` after waiting `since` that time. Reads the costly queues now and then. */
  afterWait(key: string, since: bigint): void {
    const { endpoints, hedging, system } = this.#core;
    const now = system.now();
    if (now < this.#dueAt || hedging.cheapQueues() === NO_ENDPOINTS) return;
    this.#dueAt = after(now, CHECK_INTERVAL_MS);

    const onRecord = ({ waiting }: KeyRecord): void => {
      if (waiting !== undefined && waiting.since < since) this.#failedUntil = after(now, FALLBACK_MS);
    };
    // If the backend fails, waiters ask all backends anyway.
    const ignore = (): void => undefined;
    for (const endpoint of endpoints.filter((each) => hasCostlyQueue(each) && each.isVoting()))
      endpoint.call((session) => session.inspect(key), onRecord, ignore);
  }
}
