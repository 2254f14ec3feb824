/**
 * Acquires any one lock of a group:
 *
 * 1. Guess. Most of the time, the permit that this locker had last is free.
 * 2. Read all permits, and try one that is free. If another host has been quicker, read again.
 * 3. Wait in this locker's line (`line.ts`). When the wait is over, repeat step 2, unless the line has just
 *    done so for the callers that remain.
 *
 * So a refusal may rest on a read, but a permit only ever rests on its lock. A caller tries one permit at a
 * time. If callers took several and released the spare ones, they would reject each other although enough
 * permits are free.
 *
 * The callers of a locker share their reads and tries. So a burst of any size costs a few reads, and one try
 * for each permit.
 */
import { LockHeldError } from "../../errors/errors.js";
import {
  grantedAt,
  isLock,
  mayPass,
  sleep,
  TICK_MS,
  type Call,
  type HeldLease,
} from "../../locker/engine.js";
import { labelOf, processOf } from "../../protocol/owner.js";
import { outsideCaller } from "../../runtime/async-context.js";
import { withFullTtl } from "../../plain/full-ttl.js";
import { sharing, type Group, type Seen } from "./group.js";
import { Line } from "./line.js";

/** What one read has shown. */
interface Findings {
  /** The keys that are worth a try, the most promising first. */
  readonly open: readonly string[];
  readonly refusal: LockHeldError | undefined;
  /** The open keys whose try by another caller has shown nothing. */
  undecided?: Promise<readonly string[]>;
}

const withSeekers = sharing((group) => new Seekers(group));

/** Rejects as `Locker.acquire` does. */
export async function takeAny(call: Call, group: Group): Promise<HeldLease> {
  const lease = await withFullTtl(call, () => withSeekers(group, (seekers) => seekers.take(call)));
  const { key } = lease;
  const passOn = (): void => void withSeekers(group, async ({ line }) => line?.onReleased(key));
  lease.whenReleased(() => outsideCaller(passOn));
  return lease;
}

/** The callers of one locker that want a lock of the same group. */
class Seekers {
  /** Undefined while nobody waits. */
  line: Line | undefined;
  readonly #group: Group;
  /** The read in flight for calls that will wait, and the one for calls whose refusal is final. */
  readonly #reading: Partial<Record<"poll" | "final", Promise<Findings> | undefined>> = {};
  /** The tries in flight. Each resolves to true if it has shown that somebody has its key. */
  readonly #tries = new Map<string, Promise<boolean>>();

  constructor(group: Group) {
    this.#group = group;
  }

  async take(call: Call): Promise<HeldLease> {
    call.throwIfInterrupted();
    if (call.wait.limitMs === 0) return this.#search(call, this.#group.notHeldHere());
    try {
      // A line would notice a free permit, and its callers come first.
      if (this.line === undefined) return await this.#search(call, this.#group.notHeldHere());
    } catch (error) {
      if (!mayPass(error)) throw error;
      // The first calls of a burst may have timed out while the others kept this process from its sockets.
      if (!(error instanceof LockHeldError)) await sleep(call.engine.system, TICK_MS, call.interruption);
    }
    const lease = await this.#waitInLine(call);
    if (lease !== undefined) return lease;

    // If every caller that gives up searched once more, an overload would add work and feed itself.
    call.throwIfInterrupted();
    const seen = this.line?.fullDuring(call);
    const refusal = seen && refusalFrom(this.#group, seen);
    if (refusal !== undefined) throw refusal;
    return this.#search(call, []);
  }

  /** Steps 1 and 2. */
  async #search(call: Call, guesses: readonly string[]): Promise<HeldLease> {
    // A read can't show that a free permit is reserved for a waiter, so none is tried twice.
    const tried = new Set<string>();
    const isUntried = (key: string): boolean => !tried.has(key);
    const isGood = (key: string): boolean =>
      !this.#tries.has(key) && isUntried(key) && call.pauseMs(key) === 0;
    // That read may show a permit that was released before this caller came.
    const kind = call.isWaiting ? "poll" : "final";
    const earlier = this.#reading[kind];
    let refusal: LockHeldError | undefined;

    for (let key = guesses.find(isGood); ;) {
      try {
        if (key !== undefined) return await this.#try(call, key, tried);
      } catch (error) {
        // If backends fail, the other permits would not be granted either.
        if (!(error instanceof LockHeldError)) throw error;
        refusal = error;
      }

      call.checkTime();
      const found = await call.inTime(this.#read(earlier, kind));
      if (found.open.length > 0) call.checkTime();
      key = found.open.find(isGood);
      if (key !== undefined) continue;

      // Other callers are trying the rest. If they meet an outage, this caller must not report a refusal.
      const undecided = await call.inTime((found.undecided ??= this.#leftUndecided(found.open)));
      key = undecided.find(isGood) ?? undecided.find(isUntried);
      if (key === undefined) throw found.refusal ?? refusal ?? new LockHeldError({ key: call.key });
    }
  }

  #try(call: Call, key: string, tried: Set<string>): Promise<HeldLease> {
    tried.add(key);
    const taking = this.#group.ask(key, call.waiting(0).take(key, "permitTry"));
    const forget = (): boolean => this.#tries.get(key) === isTaken && this.#tries.delete(key);
    const isTaken: Promise<boolean> = taking.finally(forget).then(
      () => true,
      (error: unknown) => error instanceof LockHeldError,
    );
    this.#tries.set(key, isTaken);
    return taking;
  }

  async #leftUndecided(open: readonly string[]): Promise<readonly string[]> {
    const areTaken = await Promise.all(open.map(async (key) => this.#tries.get(key)));
    return open.filter((_, i) => areTaken[i] === false);
  }

  /**
   * Only one read of each kind is in flight. A poll never asks a spared backend: the busier the semaphore, the
   * more keys are changing hands, and each would cost a request to etcd. Rejects with `CLOSED`.
   */
  async #read(earlier: Promise<unknown> | undefined, kind: "poll" | "final"): Promise<Findings> {
    await earlier;
    const at = this.#group.engine.system.now();
    return (this.#reading[kind] ??= this.#group.read(kind === "poll").then((seen) => {
      this.#reading[kind] = undefined;
      const open = this.#group.byChance().filter((key) => !isLock(seen.get(key)));
      if (open.length === 0) this.line?.onSeenFull({ at, seen });
      return { open, refusal: refusalFrom(this.#group, seen) };
    }));
  }

  /** Step 3. Resolves to undefined at the end of the wait. */
  async #waitInLine(call: Call): Promise<HeldLease | undefined> {
    if (!call.isWaiting || call.interruption.interrupted()) return undefined;
    this.line ??= new Line(this.#group, () => (this.line = undefined));
    return this.line.wait(call);
  }
}

/** Describes the lock that expires first, if there is one. */
function refusalFrom({ name, engine }: Group, seen: Seen): LockHeldError | undefined {
  const [lock] = [...seen.values()].filter(isLock).sort((a, b) => a.remainingMs - b.remainingMs);
  if (lock === undefined) return undefined;
  const label = lock.isCertain ? labelOf(lock.owner) : undefined;
  const process = processOf(lock.owner);
  const heldSince = grantedAt(lock.fence, engine.system.wallMs());
  return new LockHeldError(
    { key: name, votes: lock.votes(), retryAfterMs: lock.remainingMs },
    { kind: "another-owner", holder: label === undefined ? undefined : { label, process, heldSince } },
  );
}
