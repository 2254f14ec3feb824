/**
 * How our other entry points reach into a locker. The symbol is registered, because an application may import
 * its locker as an ES module, and require the others.
 */
import { InvalidOptionError } from "../errors/errors.js";
import type { LockerContext } from "./context.js";
import type { Engine } from "./engine.js";

export interface LockerInternals {
  readonly context: LockerContext;
  readonly engine: Engine;
}

export const INTERNALS: unique symbol = Symbol.for("quorum-lock.internals");

/** Throws `INVALID_OPTION` for anything but a locker. */
export function internalsOf(locker: object): LockerInternals {
  const internals = (locker as { [INTERNALS]?: () => LockerInternals } | undefined)?.[INTERNALS];
  if (internals === undefined) throw new InvalidOptionError("locker", "a locker", locker);
  return internals();
}
