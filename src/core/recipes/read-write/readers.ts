/**
 * The slot that all readers in one process share. A reader gets in by the first of these steps that works:
 *
 * 1. Look: join the slot of this process, unless somebody is waiting for it. If it has none, take a free one.
 * 2. Queue at the gate, which keeps readers in order with writers. The reader that holds the gate is next. It
 *    goes back to the slot of its process if that is still in use, and otherwise waits for any slot.
 *
 * A process therefore needs only one slot. If it took another while its earlier readers were finishing, 16
 * processes would keep each other at the gate long after the writer had left.
 *
 * One reader takes each step on behalf of all that need it.
 */
import { LockHeldError } from "../../errors/errors.js";
import { isLock, mayPass, type Call } from "../../locker/engine.js";
import { isWriter } from "../../protocol/owner.js";
import { after, instant } from "../../protocol/time.js";
import type { Group } from "../semaphore/group.js";
import { Scope } from "../../plain/scope.js";
import { takeAny } from "../semaphore/take-any.js";

/** New readers may join a slot for this long. After that, a read must show that nobody is waiting for it. */
const ADMIT_MS = 25;

type StepName = "look" | "queue";

interface SharedStep {
  /** The readers that get in if the step succeeds. */
  readonly readers: Set<Scope>;
  /** Resolves to its error, if it has one. */
  readonly ended: Promise<{ readonly error?: unknown }>;
}

export class Readers {
  readonly #slots: Group;
  readonly #steps = new Map<StepName, SharedStep>();
  #slot: Scope | undefined;
  #admitsUntil = instant(-Infinity);

  constructor(slots: Group) {
    this.#slots = slots;
  }

  /** Gives the reader a share of a slot. Rejects as `Locker.acquire` does. */
  async enter(call: Call, reader: Scope): Promise<void> {
    const { key: name, engine } = call;
    // Its failure may be older than this call.
    const earlier = this.#steps.get("look");
    for (let hasFailed = false; !reader.leases.has(name);) {
      if (this.#slot?.has(name) === true && engine.system.now() < this.#admitsUntil)
        return reader.share(this.#slot, name);

      // A reader whose wait is over looks once more, because the gate's holder may be dead.
      const { isWaiting } = call;
      const which: StepName = isWaiting && (hasFailed || this.#steps.has("queue")) ? "queue" : "look";
      const error: unknown = await this.#take(which, call, reader, earlier);
      if (reader.leases.has(name)) return;
      if (error !== undefined && (!mayPass(error) || !isWaiting || call.deadline.mayStartForMs() === 0))
        throw error as Error;
      hasFailed ||= error !== undefined;
      call.checkTime();
    }
  }

  /** Leads or follows a step. Resolves to its error, if that applies to this reader. */
  async #take(which: StepName, call: Call, reader: Scope, earlier: SharedStep | undefined): Promise<unknown> {
    const step = this.#steps.get(which);
    if (step === undefined) return (await this.#lead(which, call, reader).ended).error;

    step.readers.add(reader);
    const ending = which === "look" ? call.inTime(step.ended) : call.whileWaiting(step.ended);
    const { error } = (await ending.finally(() => step.readers.delete(reader))) ?? {};
    // Any other error may be the leader's abort, or be due to its shorter time.
    return error instanceof LockHeldError && which === "look" && step !== earlier ? error : undefined;
  }

  #lead(which: StepName, call: Call, leader: Scope): SharedStep {
    const readers = new Set([leader]);
    const take = async (step: Call): Promise<void> => {
      const slot = new Scope(call.engine, "read").adopt(await takeAny(step, this.#slots), call.key);
      this.#admit(slot, readers);
      void slot.leave();
    };
    const look = async (): Promise<void> => {
      const isUnwanted = this.#canShare(call) && (await this.#isUnwanted(call));
      if (!(isUnwanted && this.#share(call, readers))) await take(call.waiting(0));
    };
    const queue = (): Promise<unknown> =>
      this.#slots.behindGate(call, async () => this.#share(call, readers) || take(call));

    const ended = (which === "look" ? look() : queue()).then(
      () => ({}),
      (error: unknown) => ({ error }),
    );
    const step = { readers, ended: ended.finally(() => this.#steps.delete(which)) };
    this.#steps.set(which, step);
    return step;
  }

  /**
   * Reads the gate. Rejects with `LOCK_HELD` if the reader should queue behind its holder: a writer, or a
   * reader that finds no free slot. Overlapping readers would otherwise keep this slot from them forever.
   */
  async #isUnwanted(call: Call): Promise<boolean> {
    const [gate] = await call.inTime(call.engine.readLocks([this.#slots.gate]));
    if (gate === "unknown") call.checkTime();
    if (!isLock(gate)) return gate === "free";
    if (!isWriter(gate.owner) && [...(await call.inTime(this.#slots.read())).values()].includes("free"))
      return true;
    if (call.isWaiting) throw new LockHeldError({ key: call.key, votes: gate.votes() });
    return false;
  }

  /** A drain would never see the end of a lease that new readers keep joining. */
  #canShare({ key: name, engine, interruption }: Call): boolean {
    const slot = this.#slot;
    return (
      slot?.has(name) === true && !engine.keepsDrainOpen(slot.leaseOf(name)) && !interruption.interrupted()
    );
  }

  #share(call: Call, readers: ReadonlySet<Scope>): boolean {
    const canShare = this.#canShare(call);
    if (canShare) this.#admit(this.#slot as Scope, readers);
    return canShare;
  }

  /**
   * All readers join at once, because a short callback could release the slot before the others get to run.
   */
  #admit(slot: Scope, readers: ReadonlySet<Scope>): void {
    this.#slot = slot;
    this.#admitsUntil = after(this.#slots.engine.system.now(), ADMIT_MS);
    for (const reader of readers) reader.share(slot, this.#slots.name);
  }
}
