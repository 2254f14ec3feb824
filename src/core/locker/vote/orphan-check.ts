/**
 * Keeps the locks of this locker's failed attempts from passing for a holder's.
 *
 * Suppose A and B granted an attempt too late, and its releases are slow too. The next attempt has a new
 * owner, so both reply "held". If that counted, the call would skip work that nobody is doing. So such a
 * reply counts as a fault, and the call tries again.
 *
 * That must stay narrow, or a locker whose calls are often aborted would report a held key as an outage. An
 * attempt is only suspected if it began before this one, and only on a backend that may have granted it.
 */
import { BackendError } from "../../errors/errors.js";
import type { AcquireReply } from "../../store/backend.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import type { Orphan } from "../endpoint/retry-queue.js";
import type { Answer } from "./replicated-lock.js";
import type { Round } from "./round.js";

export class OrphanCheck {
  readonly #round: Round<AcquireReply>;
  /** By endpoint: the orphans that were known when it was asked. Their releases may overtake its reply. */
  readonly #known: (readonly Orphan[])[] = [];

  constructor(round: Round<AcquireReply>) {
    this.#round = round;
  }

  onSent(endpoint: Endpoint): void {
    this.#known[endpoint.index] = endpoint.orphansOn(this.#round.lock.key);
  }

  /** Undefined if the answer counts as it is. */
  faultInsteadOf(answer: Answer<AcquireReply>, endpoint: Endpoint): BackendError | undefined {
    if (!isHeld(answer)) return undefined;
    const { lock, sentAt } = this.#round;
    const isSuspect = (orphan: Orphan): boolean => orphan.sentAt <= sentAt && orphan.mayBeOn(endpoint);
    if (!this.#known[endpoint.index]?.some(isSuspect) && !endpoint.orphansOn(lock.key).some(isSuspect))
      return undefined;

    const detail = "it has not confirmed the release of an earlier attempt, so the key may have no holder";
    return new BackendError("BACKEND_TIMEOUT", { backend: endpoint.backend.name, detail });
  }
}

/** For an attempt that has failed. Undefined if it has met a rival, who then explains a later "held" too. */
export function orphanOf({ lock, sentAt, answers }: Round<AcquireReply>): Orphan | undefined {
  if (answers.some(isHeld)) return undefined;
  return { key: lock.key, sentAt, mayBeOn: (endpoint) => lock.mayBeOn(endpoint) };
}

function isHeld(answer: Answer<AcquireReply> | undefined): boolean {
  return !(answer instanceof BackendError) && answer?.kind === "held";
}
