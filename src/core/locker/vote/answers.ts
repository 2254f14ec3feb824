/** The replies and faults of one round of requests, with their timing. */
import type { AcquireReply, ExtendReply } from "../../store/backend.js";
import { after, elapsedMs, type Instant } from "../../protocol/time.js";
import type { BackendError, VoteReport } from "../../errors/errors.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import type { RequestKind } from "../endpoint/health.js";
import { voteReport } from "../endpoint/vote-report.js";
import type { LockerCore } from "../core.js";
import { has, type EndpointSet } from "../endpoint/endpoint-set.js";

export class Answers<Reply extends AcquireReply | ExtendReply> {
  /** Indexed by endpoint. */
  readonly all: (Reply | BackendError | undefined)[];
  readonly #core: LockerCore;
  readonly #sentAt: Instant;
  readonly #tookMs: number[];

  constructor(core: LockerCore, sentAt: Instant) {
    const n = core.endpoints.length;
    this.#core = core;
    this.#sentAt = sentAt;
    this.all = new Array<Reply | BackendError | undefined>(n).fill(undefined);
    this.#tookMs = new Array<number>(n).fill(Number.NaN);
  }

  record({ index }: Endpoint, answer: Reply | BackendError, now: Instant): void {
    this.all[index] = answer;
    this.#tookMs[index] = elapsedMs(this.#sentAt, now);
  }

  /** When an endpoint answered. */
  at(index: number): Instant {
    return after(this.#sentAt, this.#tookMs[index] ?? 0);
  }

  /** Marks the endpoints that were asked and haven't answered as timed out, and returns their faults. */
  timeOut(asked: EndpointSet, request: RequestKind): readonly (readonly [Endpoint, BackendError])[] {
    const { endpoints, system } = this.#core;
    const afterMs = elapsedMs(this.#sentAt, system.now());
    return endpoints
      .filter(({ index }) => this.all[index] === undefined && has(asked, index))
      .map((endpoint) => [endpoint, endpoint.timedOut(afterMs, request)]);
  }

  reports(asked: EndpointSet): readonly VoteReport[] {
    const { endpoints, system } = this.#core;
    const waitedMs = elapsedMs(this.#sentAt, system.now());
    return endpoints.map((endpoint, i) => {
      const answer = this.all[i];
      if (answer !== undefined || has(asked, i)) {
        return voteReport(endpoint, answer, this.#tookMs[i] || waitedMs);
      }
      return { backend: endpoint.backend.name, vote: "not-asked", elapsedMs: waitedMs };
    });
  }
}
