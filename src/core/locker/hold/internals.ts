/**
 * How our other entry points reach into a locker. The symbol is registered, because an application may import
 * its locker as an ES module, and require the others.
 */
import { InvalidOptionError } from "../../errors/errors.js";
import type { ResolvedAcquire } from "../../options/calls.js";
import type { LockerCore } from "../core.js";
import type { Wait } from "../wait/wait.js";
import type { Acquired } from "../vote/outcome.js";
import type { HeldLease } from "./held-lease.js";

/** Resolves to one lease for each key. `wait` is given if the call began to wait before it got here. */
type Acquire = (
  keys: readonly string[],
  options: ResolvedAcquire,
  wait?: Wait,
) => Promise<readonly HeldLease[]>;

export interface LockerInternals {
  readonly core: LockerCore;
  /** A whole call, which acquires all keys or none. */
  readonly acquire: Acquire;
  /** Wins one of the locks of a call. */
  readonly win: (key: string, options: ResolvedAcquire, wait: Wait) => Promise<Acquired>;
  /** Turns that into a lease, which has no events, logs or metrics unless its call ends up with it. */
  readonly hold: (acquired: Acquired, options: ResolvedAcquire) => HeldLease;
}

export const INTERNALS: unique symbol = Symbol.for("quorum-lock.internals");

/** Throws `INVALID_OPTION` for anything but a locker. */
export function internalsOf(locker: object): LockerInternals {
  const internals = (locker as { [INTERNALS]?: () => LockerInternals } | undefined)?.[INTERNALS];
  if (internals === undefined) throw new InvalidOptionError("locker", "a locker", locker);
  return internals();
}
