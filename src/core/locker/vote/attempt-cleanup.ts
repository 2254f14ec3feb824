/**
 * Releases what an attempt has locked in vain: the votes of a lost attempt, and any grant that arrives after its locks were
 * given up. `attempt-locks.ts` lists the races that would otherwise leave an orphan.
 */
import type { AcquireReply, Ticket } from "../../store/backend.js";
import { toRelease, type Tally } from "../../protocol/tally.js";
import { BackendError } from "../../errors/errors.js";
import type { LockerCore } from "../core.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import {
  add,
  difference,
  has,
  intersection,
  NO_ENDPOINTS,
  type EndpointSet,
} from "../endpoint/endpoint-set.js";
import {
  handleLateFault,
  handleLateGrant,
  releaseDelivery,
  touched,
  type AttemptLocks,
} from "./attempt-locks.js";
import { giveBack } from "./release.js";

/** Counted from the fault. Few, since the server is probably overloaded. A lock that appears even later expires. */
const LATE_RELEASE_DELAYS_MS = [250, 1_000, 4_000];

export class AttemptCleanup {
  readonly #core: LockerCore;
  readonly #locks: AttemptLocks;
  /** The latest acquire to each endpoint. */
  readonly #acquires: Promise<AcquireReply>[] = [];
  /** The endpoints that have acknowledged a release after the attempt was lost. */
  #released: EndpointSet = NO_ENDPOINTS;

  constructor(core: LockerCore, locks: AttemptLocks) {
    this.#core = core;
    this.#locks = locks;
  }

  // What becomes of the acquires

  onSent({ index }: Endpoint, acquire: Promise<AcquireReply>): void {
    const locks = this.#locks;
    // If an acquire is sent twice, the backend may execute the release between the two, and end up locked.
    if (this.#acquires[index] !== undefined) locks.recreated = add(locks.recreated, index);
    this.#acquires[index] = acquire;
  }

  /** For a grant that arrives after the attempt has lost, or its lease has ended. */
  onLateGrant(endpoint: Endpoint): void {
    if (this.#isGivenUp) handleLateGrant(this.#core.system, this.#locks, endpoint);
  }

  onFault(endpoint: Endpoint, fault: BackendError): void {
    const locks = this.#locks;
    // An acquire that had no effect needs no release, unless an extension may have created the lock in the meantime.
    if (fault.effect === "none" && !locks.extended) locks.untouched = add(locks.untouched, endpoint.index);
    else if (this.#isGivenUp) handleLateFault(this.#core.system, locks, endpoint, fault);
  }

  /**
   * A busy server keeps working on an acquire after its connection is gone. The release, on a new connection, can then
   * come first, and no reply tells us when the lock appears. So a release that has been sent is repeated.
   */
  onUnanswered(endpoint: Endpoint): void {
    for (const delayMs of LATE_RELEASE_DELAYS_MS) {
      endpoint.deliverLater(delayMs, () =>
        this.#isGivenUp ? releaseDelivery(this.#core.system, this.#locks) : undefined,
      );
    }
  }

  /** Whether the locks are to be released. Those of a lost lease are not: see `Stage` in `attempt-locks.ts`. */
  get #isGivenUp(): boolean {
    return this.#locks.stage === "released";
  }

  // After a loss

  /** Releases the lock wherever it may be. A waiter passes its ticket to keep its place. Never rejects. */
  releaseVotes(tally: Tally, ticket: Ticket | undefined): readonly Promise<void>[] {
    const { endpoints, system } = this.#core;
    const locks = this.#locks;
    locks.stage = "released";

    return toRelease(tally)
      .filter((index) => has(touched(locks), index))
      .map(async (index) => {
        const reply = await giveBack(system, endpoints[index] as Endpoint, { locks, ticket });
        // "not-owner" proves nothing here, since the release may have overtaken the acquire.
        if (reply === "released") this.#released = add(this.#released, index);
      });
  }

  /** The endpoints that may still have the lock, given their answers so far. */
  unreleased(answers: readonly (AcquireReply | BackendError | undefined)[]): EndpointSet {
    const mayHaveGranted = answers.reduce((set, answer, index) => {
      const hasRefused =
        answer !== undefined && !(answer instanceof BackendError) && answer.kind !== "granted";
      return hasRefused ? set : add(set, index);
    }, NO_ENDPOINTS);
    return difference(intersection(mayHaveGranted, touched(this.#locks)), this.#released);
  }

  /** Waits for the endpoint's reply if that is outstanding, and then releases again. Never rejects. */
  async releaseAfterReply(endpoint: Endpoint): Promise<void> {
    // `onFault` handles a failure.
    await this.#acquires[endpoint.index]?.catch(() => undefined);
    if (has(touched(this.#locks), endpoint.index)) await this.releaseAgain(endpoint);
  }

  /**
   * Sends another release, and waits for its reply or fault. Never rejects. Call it once the endpoint has answered this
   * acquire or a later one. The release then comes after the acquire, so even "not-owner" shows that the lock is gone.
   */
  async releaseAgain(endpoint: Endpoint): Promise<void> {
    const reply = await giveBack(this.#core.system, endpoint, { locks: this.#locks, ticket: undefined });
    if (reply !== undefined) this.#released = add(this.#released, endpoint.index);
  }
}
