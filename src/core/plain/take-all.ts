/**
 * Acquires several keys, all or none.
 *
 * A call asks for all keys at once. If one is held, it releases the others, waits for that one, and asks
 * again (Hinnant, "Dining Philosophers Rebooted", 2014). So a waiting call keeps nobody from a key that isn't
 * in use.
 *
 * That alone would never end if two rivals kept swapping their keys, or if two busy keys were never free at
 * once. So a call may also insist: it keeps some keys for a limited time, while it waits for another. It only
 * keeps keys that sort before that one, which rules out a deadlock.
 */
import { LockHeldError } from "../errors/errors.js";
import { isLock, mayPass, sleep, type Call, type HeldLease } from "../locker/engine.js";
import { trustedTtlMs } from "../protocol/validity.js";
import { USUAL_LIMIT } from "../tuning/constants.js";
import { allOrNone, type TakenLocks, type Missing } from "./all-or-none.js";

/** How long a call whose wait is over still gives its rivals to release their keys. */
const YIELD_ROUND_TRIPS = 10;
const YIELD_MS = { min: 10, max: 1_000 };
/** If calls insisted after fewer rounds, they would mostly wait for keys that other waiters hold. */
const GIVE_WAY_ROUNDS = 5;
/** A call insists on a key for this multiple of its wait so far. The key may be held for hours. */
const PATIENCE = 2;

/** Resolves to the leases in the order of `keys`. Rejects as `Locker.acquire` does, and then holds none. */
export async function takeAll(call: Call, keys: readonly string[]): Promise<readonly HeldLease[]> {
  const { system, clockBounds } = call.engine;
  const pauseMs = Math.max(0, ...keys.map((key) => call.pauseMs(key)));
  if (pauseMs > 0) await sleep(system, pauseMs, call.interruption);
  call.throwIfInterrupted();

  // Sorted by code units, so that processes with different locales agree on the order.
  const inOrder = [...keys].sort();
  // Whatever the caller has asked for, each lease is renewed until the call has the others.
  const leases = await allOrNone(call, keys, (held) => gather(call.with({ keepAlive: true }), held, inOrder));

  // Leases won early have aged while the call waited for the last key, or for its turn to ask.
  const haveAged = call.whole.lostAttempts > 0 || leases.length > USUAL_LIMIT;
  for (const lease of call.options.keepAlive ? [] : leases) {
    if (haveAged) void lease.extendOnce(trustedTtlMs(call.options.ttlMs, clockBounds));
    lease.stopRenewing();
  }
  return leases;
}

async function gather(call: Call, held: TakenLocks, keys: readonly string[]): Promise<void> {
  const { wait, engine, options } = call;
  let roundTripMs = 0;
  const yieldMs = (): number =>
    Math.min(Math.max(YIELD_ROUND_TRIPS * roundTripMs, YIELD_MS.min), YIELD_MS.max);

  /** Tries all keys, and then waits for one missing key after the other, holding those before it. */
  async function insist(patienceMs: (key: string) => number): Promise<Missing | undefined> {
    for (;;) {
      const atOnce = call.waiting(0);
      const missing = await held.ask(keys, atOnce);
      roundTripMs ||= atOnce.wait.waitedMs();
      if (!(missing?.error instanceof LockHeldError)) return missing;
      const step = call.waiting(patienceMs(missing.key));
      if (!step.isWaiting) return missing;

      held.release(keys.slice(keys.indexOf(missing.key)));
      const refused = await held.ask([missing.key], step);
      if (refused !== undefined) return refused;
    }
  }

  for (let rounds = 0; call.isWaiting; rounds++) {
    // A signal may end the call long before its wait is over.
    const abortsMs = options.signal ? keys.flatMap((key) => engine.abortAgeMs(key) ?? []) : [];
    // The more keys a call would keep idle, the later it insists: after a third of its wait for two keys, and
    // after two thirds for five.
    const insistsAtMs = (Math.min(wait.limitMs, ...abortsMs) * (keys.length - 1)) / (keys.length + 1);
    const givesWay = rounds < GIVE_WAY_ROUNDS && wait.waitedMs() < insistsAtMs;
    const patienceMs = givesWay ? 0 : PATIENCE * wait.waitedMs();

    const lacking = keys.filter((key) => !held.leases.has(key));
    let busyKey = givesWay ? await findBusyKey(call, lacking, rounds > 0) : undefined;
    if (busyKey === undefined) {
      const missing = await insist(() => Math.min(patienceMs, call.waitLeftMs()));
      if (missing === undefined) return;
      const { key, error } = missing;
      if (!(error instanceof LockHeldError || (mayPass(error) && call.isWaiting))) throw error;
      busyKey = key;
    }
    if (!call.isWaiting) break;

    held.release();
    // The key's holder may be a rival that is giving way too. If all waits ended now, nobody would run.
    await held.need([busyKey], yieldMs() > call.waitLeftMs() ? call.waiting(yieldMs()) : call);
  }

  // Suppose two calls want a and b, and each gets one. If both gave up, neither would run. So the one with a
  // waits briefly.
  let last: Call | undefined;
  const yieldLeftMs = (): number => {
    const { wait: yielding } = (last ??= call.waiting(yieldMs()));
    // `waitLeftMs` would stop at the end of the grace so far, although that grows while the servers answer.
    return Math.max(0, yielding.limitMs - yielding.waitedMs());
  };
  const missing = await insist((key) => (key === keys[0] ? 0 : yieldLeftMs()));
  if (missing !== undefined) throw missing.error;
}

/**
 * A try that fails has locked the other keys for nothing. That makes other calls fail in turn, and on a slow
 * store they never catch up. So a call that has already had to wait reads them first.
 */
async function findBusyKey(call: Call, keys: string[], hasWaited: boolean): Promise<string | undefined> {
  const heldHere = call.engine.heldKeys();
  const busyHere = keys.find((key) => heldHere.has(key));
  if (busyHere !== undefined || !hasWaited) return busyHere;

  const seen = await call.whileWaiting(call.engine.readLocks(keys));
  return keys.find((_, i) => isLock(seen?.[i]));
}
