/**
 * What the concurrent callers of one locker share while they want a permit of the same group: the read, the
 * tries in flight, and the lines. So a burst of any size costs a few reads, and one try for each permit.
 */
import { LockHeldError, type VoteReport } from "../errors/errors.js";
import { grantedAt } from "../locker/query/holders.js";
import {
  anyOf,
  createInterruption,
  either,
  sleep,
  type InterruptionSource,
} from "../locker/time/interruption.js";
import type { Wait } from "../locker/wait/wait.js";
import type { ResolvedAcquire } from "../options/calls.js";
import { labelOf, processOf } from "../protocol/owner.js";
import { PermitLine } from "./permit-line.js";
import type { HeldPermit, Permits } from "./permits.js";
import { isLock, type SeenKey } from "../locker/query/read-locks.js";
import type { RecipeContext } from "./recipe.js";

/** What one read has shown. */
export interface Findings {
  /** The permits that are worth a try, the most promising first. */
  readonly open: readonly number[];
  /** True if too few backends have replied. All permits are then open. */
  readonly isBlind: boolean;
  /** Describes the lock that expires first, if there is one. */
  readonly refusal: LockHeldError | undefined;
  /** Kept by {@link SharedPermits.leftUndecided}. */
  undecided?: Promise<readonly number[]>;
}

/**
 * Each line has several requests. Those of further lines would only queue behind them in this locker, and
 * 10,000 lines would keep it busy for seconds.
 */
const MAX_LINES = 128;

/** By locker and group. An entry exists only while it has callers, so dynamic names do not pile up. */
const sharedBy = new WeakMap<RecipeContext, Map<string, SharedPermits>>();

export class SharedPermits {
  readonly permits: Permits;
  /** How many reads have been sent. */
  reads = 0;
  #callers = 0;
  #reading: Promise<Findings> | undefined;
  /** The tries in flight. Each resolves to true if it has shown that somebody has its permit. */
  readonly #tries = new Map<number, Promise<boolean>>();
  /** Those of the latest try that has shown this. */
  #latestVotes: () => readonly VoteReport[] = () => [];
  readonly #lines = new Map<string | symbol, PermitLine>();
  /** The callers beyond {@link MAX_LINES}, in order of arrival. */
  readonly #awaitingVacancy = new Set<InterruptionSource>();

  constructor(permits: Permits) {
    this.permits = permits;
  }

  /** Runs one call. */
  static async join<T>(permits: Permits, run: (shared: SharedPermits) => Promise<T>): Promise<T> {
    const groups = sharedBy.get(permits.context) ?? new Map<string, SharedPermits>();
    sharedBy.set(permits.context, groups);

    const name = `${permits.all.length} ${permits.gate}`;
    const shared = groups.get(name) ?? new SharedPermits(permits);
    groups.set(name, shared);
    shared.#callers++;
    try {
      return await run(shared);
    } finally {
      if (--shared.#callers === 0) groups.delete(name);
    }
  }

  // The read

  /**
   * Resolves to the findings of a later read than the first `earlierReads`, since those may show a permit
   * that was released before the caller came. Only one read is in flight. Rejects with `CLOSED`.
   */
  async read(earlierReads: number): Promise<Findings> {
    if (this.reads === earlierReads) await this.#reading;
    return (this.#reading ??= this.#readNow());
  }

  async #readNow(): Promise<Findings> {
    this.reads++;
    try {
      const seen = await this.permits.read();
      const open = this.permits.byChance().filter((permit) => !isLock(seen[permit - 1]));
      return {
        open,
        isBlind: seen.every((each) => each === "unknown"),
        refusal: refusalFrom(this.permits, seen),
      };
    } finally {
      this.#reading = undefined;
    }
  }

  // The tries

  get isTryingAll(): boolean {
    return this.#tries.size === this.permits.all.length;
  }

  isTrying(permit: number): boolean {
    return this.#tries.has(permit);
  }

  /** Asks for one permit, without waiting for its holder. Rejects as `Locker.acquire` does. */
  async try(permit: number, options: ResolvedAcquire, wait: Wait): Promise<HeldPermit> {
    const tried = this.permits
      .win(permit, { ...options, callKind: "permitTry" }, wait.forStep(0))
      .then((acquired) => {
        this.#latestVotes = acquired.grant.votes;
        return this.permits.hold(permit, acquired, options);
      });
    const isTaken = tried.then(
      () => true,
      (error: unknown) => {
        if (error instanceof LockHeldError) this.#latestVotes = () => error.votes;
        return error instanceof LockHeldError;
      },
    );
    this.#tries.set(permit, isTaken);
    try {
      return await tried;
    } finally {
      if (this.#tries.get(permit) === isTaken) this.#tries.delete(permit);
    }
  }

  /** Waits for the tries of the open permits, and resolves to those whose try has failed or was aborted. */
  leftUndecided(findings: Findings): Promise<readonly number[]> {
    const { open } = findings;
    return (findings.undecided ??= Promise.all(open.map(async (permit) => this.#tries.get(permit))).then(
      (areTaken) => open.filter((_, i) => areTaken[i] === false),
    ));
  }

  /** The error of a caller that gets none of the open permits. */
  refusalAfter({ refusal }: Findings): LockHeldError {
    return refusal ?? new LockHeldError({ key: this.permits.name, votes: this.#latestVotes() });
  }

  // The lines

  get hasWaiters(): boolean {
    return this.#lines.size > 0;
  }

  /** Resolves to undefined at the end of the wait. Rejects as `PermitLine.wait` does. */
  async waitInLine(options: ResolvedAcquire, wait: Wait): Promise<HeldPermit | undefined> {
    const terms = this.#termsOf(options);
    const isCrowded = !this.#lines.has(terms) && this.#lines.size >= MAX_LINES;
    if (isCrowded && !(await this.#awaitVacancy(options, wait))) return undefined;

    const onEmpty = (): void => {
      this.#lines.delete(terms);
      this.#offerVacancy();
    };
    // A caller that joins a line leaves its vacancy to the next one.
    if (isCrowded && this.#lines.has(terms)) this.#offerVacancy();
    const line = this.#lines.get(terms) ?? new PermitLine(this.permits, options, onEmpty);
    this.#lines.set(terms, line);
    return line.wait(options, wait);
  }

  /**
   * Callers share a line if they would send the same request, so that a grant suits any of them. Without wait
   * queues there are no tickets to share, and it is each newcomer's requests that find a released permit
   * between two polls.
   */
  #termsOf({ ttlMs, keepAlive, ownerSuffix }: ResolvedAcquire): string | symbol {
    const polls = this.permits.context.core.servers.areEnough((each) => each.lacksWaitQueue);
    return polls ? Symbol() : `${ttlMs} ${keepAlive} ${ownerSuffix}`;
  }

  /** Resolves to false at the end of the wait, or after an interruption. */
  async #awaitVacancy(options: ResolvedAcquire, wait: Wait): Promise<boolean> {
    const { system, drain } = this.permits.context.core;
    const interruption = either(drain.closingFor(options), options.signal);
    const vacancy = createInterruption();
    const over = anyOf(vacancy, interruption);
    this.#awaitingVacancy.add(vacancy);
    while (!over.interrupted() && wait.leftMs() > 0) await sleep(system, wait.leftMs(), over);
    this.#awaitingVacancy.delete(vacancy);

    const isUseful = !interruption.interrupted() && wait.leftMs() > 0;
    if (!isUseful && vacancy.interrupted()) this.#offerVacancy();
    return isUseful;
  }

  #offerVacancy(): void {
    const [first] = this.#awaitingVacancy;
    if (first === undefined) return;
    this.#awaitingVacancy.delete(first);
    first.interrupt();
  }
}

function refusalFrom({ name, context }: Permits, seen: readonly SeenKey[]): LockHeldError | undefined {
  const [lock] = seen.filter(isLock).sort((a, b) => a.remainingMs - b.remainingMs);
  if (lock === undefined) return undefined;

  const label = lock.isCertain ? labelOf(lock.owner) : undefined;
  const process = processOf(lock.owner);
  const heldSince = grantedAt(lock.fence, context.core.system.wallMs());
  return new LockHeldError(
    { key: name, votes: lock.votes(), retryAfterMs: lock.remainingMs },
    { kind: "another-owner", holder: label === undefined ? undefined : { label, process, heldSince } },
  );
}
