import type { Call, Engine, HeldLease } from "../locker/engine.js";
import type { ResolvedAcquire } from "../options/calls.js";
import { withFullTtl, type OnFullTtl } from "./full-ttl.js";
import { takeAll } from "./take-all.js";

/**
 * A whole call for plain locks. Resolves to one lease for each key. Rejects as `Locker.acquire` does, and
 * then holds none. `whole` is given if the call began to wait before it got here.
 */
export function acquireKeys(
  engine: Engine,
  keys: readonly string[],
  options: ResolvedAcquire,
  whole?: Call["whole"],
): Promise<readonly HeldLease[]> {
  const call = engine.begin(keys[0] ?? "", options, whole);
  return engine.run(call, () => takeKeys(call, keys));
}

/** One try of such a call. */
export function takeKeys(
  call: Call,
  keys: readonly string[],
  onFullTtl?: OnFullTtl,
): Promise<readonly HeldLease[]> {
  const { engine, options } = call;
  const take = async (): Promise<readonly HeldLease[]> =>
    keys.length === 1 ? [engine.startLease(await engine.win(call), options)] : takeAll(call, keys);
  return withFullTtl(call, take, onFullTtl);
}
