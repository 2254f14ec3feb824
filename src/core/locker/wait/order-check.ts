/**
 * Notices waiters that only a costly wait queue knows; see rule 4 in `vote/fan-out.ts`.
 *
 * Suppose the backends are Redis, etcd and memcached, and one host is cut off from Redis. It waits on etcd,
 * while the others pass the key around on Redis and memcached. It would never get a turn, although a majority
 * answers it.
 */
import { after, instant, type Instant } from "../../protocol/time.js";
import type { KeyRecord } from "../../store/backend.js";
import type { WithSystem } from "../parts.js";
import type { WithServers } from "../servers/servers.js";
import type { WithHedging } from "../vote/hedging.js";
import { NO_ENDPOINTS } from "../endpoint/endpoint-set.js";
import { hasCostlyQueue } from "../vote/hedging.js";
import { ALL_QUEUES_MS, ORDER_CHECK_MS } from "../../tuning/constants.js";

type Parts = WithSystem & WithServers & WithHedging;

export class OrderCheck {
  readonly #core: Parts;
  #dueAt = instant(0);
  #failedUntil = instant(0);

  constructor(core: Parts) {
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
    this.#dueAt = after(now, ORDER_CHECK_MS);

    const onRecord = ({ waiting }: KeyRecord): void => {
      if (waiting !== undefined && waiting.since < since) this.#failedUntil = after(now, ALL_QUEUES_MS);
    };
    // If the backend fails, waiters ask all backends anyway.
    const ignore = (): void => undefined;
    for (const endpoint of endpoints.filter((each) => hasCostlyQueue(each) && each.isVoting()))
      endpoint.call((session) => session.inspect(key), onRecord, ignore);
  }
}
