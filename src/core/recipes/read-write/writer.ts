/**
 * The locks of a writer: the plain lock of its name, and then all slots.
 *
 * The plain lock comes first, so that a writer doesn't keep readers out while it waits for a plain holder.
 * But a reader may be waiting for the plain lock. So if the slots take long, the writer gives it back. Once
 * it has the slots, it waits as long again for the plain lock, and otherwise starts over.
 *
 * Only the holder of the gate may hold some slots while it waits for the rest. Otherwise two writers could
 * get half of the slots each, and deadlock. The gate also tells readers that a writer is waiting.
 */
import { LockHeldError } from "../../errors/errors.js";
import { linkSignals, mayPass, type Call, type HeldLease } from "../../locker/engine.js";
import { writerSuffix } from "../../protocol/owner.js";
import { allOrNone, type TakenLocks } from "../../plain/all-or-none.js";
import { withFullTtl } from "../../plain/full-ttl.js";
import { forGate, type Group } from "../semaphore/group.js";

/**
 * How long a writer first keeps the plain lock without its slots. It doubles with each attempt, or a writer
 * among slow readers and slow plain holders would never have both at once.
 */
const PATIENCE_MS = 1_000;

/**
 * Resolves to the plain lock's lease, unless the caller has borrowed that, followed by the slots'. Rejects as
 * `Locker.acquire` does, and then holds none.
 */
export function takeAsWriter(given: Call, slots: Group, hasBorrowed: boolean): Promise<readonly HeldLease[]> {
  const call = given.with({ ownerSuffix: writerSuffix(given.options.ownerSuffix) });
  const { system } = call.engine;
  const plain = hasBorrowed ? [] : [slots.name];

  async function gather(held: TakenLocks, attempts: number): Promise<void> {
    await held.need(plain, call);
    const patienceMs = PATIENCE_MS * 2 ** (attempts - 1);
    // Near the end of the wait, there is no time to start over.
    const mayGiveBack = 1.5 * patienceMs < call.waitLeftMs();
    const timer = system.startTimer("watch", patienceMs, () => held.release(mayGiveBack ? plain : []));
    await takeSlots(call, slots, held).finally(() => system.cancelTimer(timer));
    const missing = await held.ask(plain, call.waiting(Math.min(patienceMs, call.waitLeftMs())));
    // Suppose another writer has got the plain lock meanwhile. It only gives way if it finds the gate held.
    // Otherwise each would wait for the other's part until its patience ended.
    held.release([slots.gate]);
    if (missing !== undefined && !call.isWaiting) throw missing.error;
  }

  return withFullTtl(call, () => allOrNone(call, [...plain, ...slots.keys], gather));
}

/** Takes the gate too. Leaves some slots missing if the gate is lost meanwhile. */
async function takeSlots(call: Call, { gate, keys }: Group, held: TakenLocks): Promise<void> {
  // The gate is usually free, so this first asks for the gate and the slots in the same round trip.
  const atOnce = call.waiting(0);
  const [noGate, noSlot] = await Promise.all([held.ask([gate], forGate(atOnce)), held.ask(keys, atOnce)]);
  const missing = noGate ?? noSlot;
  if (missing !== undefined) {
    const isOver = missing.error instanceof LockHeldError ? call.wait.limitMs === 0 : !call.isWaiting;
    if (isOver || !mayPass(missing.error)) throw missing.error;
    // The gate's holder may have given back the plain lock. If the writers behind it kept that, it would
    // never have both parts, and readers would get in each time that it started over.
    if (noGate !== undefined) held.release();
    await held.need([gate], forGate(call));

    const { signal, stop } = linkSignals(call.options.signal, held.leases.get(gate)?.signal);
    const refused = await held.ask(keys, call.with({ signal }));
    stop();
    call.throwIfInterrupted();
    if (refused !== undefined && !signal.aborted) throw refused.error;
  }
}
