/** What the public methods of all kinds of lock share. */
import { Buffer } from "node:buffer";
import { InvalidKeyError, InvalidOptionError, LockHeldError } from "../errors/errors.js";
import { notAFunctionError } from "../errors/validate.js";
import { withoutWait, type CallbackOptions, type ResolvedCallback } from "../options/calls.js";
import { checkKey } from "../options/keys.js";
import { LIMITS } from "../options/limits.js";

/** Room for what a recipe appends to a name; the longest is "#permit-100". */
const SUFFIX_BYTES = 12;
const MAX_NAME_BYTES = LIMITS.maxKeyBytes - SUFFIX_BYTES;

export function hasRoomForSuffix(name: string): boolean {
  return Buffer.byteLength(name) <= MAX_NAME_BYTES;
}

/** Validates a name to which a recipe appends a suffix. Throws `INVALID_KEY`. */
export function checkName(name: string): string {
  if (hasRoomForSuffix(checkKey(name))) return name;
  const rule = `at most ${MAX_NAME_BYTES} bytes in UTF-8 here, to leave room for an internal suffix`;
  throw new InvalidKeyError(rule, name);
}

/** The arguments of a call that takes a callback after optional options. Throws `INVALID_OPTION`. */
export function optionsAndCallback<Options extends object, Callback extends (...args: never) => unknown>(
  call: string,
  first: Options | Callback,
  second: Callback | undefined,
): [options: Partial<Options>, callback: Callback] {
  if (typeof first !== "function") {
    if (typeof second !== "function") throw notAFunctionError("callback", second);
    return [first, second];
  }
  if (second === undefined) return [{}, first as Callback];
  const rule = "called with its options before its callback";
  throw new InvalidOptionError(
    call,
    rule,
    "(callback, …)",
    `${call} must be ${rule}: (…, options, callback)`,
  );
}

/** The result of a try method that takes a callback. Undefined if the callback was skipped. */
export type Tried<T> = { readonly result: T } | undefined;

/** Ends a failed try. An outage is rethrown, so that a caller can't mistake it for another holder. */
export async function skipIfRefused(error: unknown): Promise<undefined> {
  if (error instanceof LockHeldError) return undefined;
  throw error;
}

/**
 * Turns `call`, which takes a lock without waiting and then runs a callback, into a try method. `skipOrThrow`
 * gets the error of a call whose callback hasn't started.
 */
export async function skipIfHeld<T, Held>(
  callback: (lease: Held) => T | Promise<T>,
  call: (start: (lease: Held) => T | Promise<T>) => Promise<T>,
  skipOrThrow: (error: unknown) => Promise<undefined>,
): Promise<Tried<T>> {
  let hasStarted = false;
  try {
    const result = await call((lease) => {
      hasStarted = true;
      return callback(lease);
    });
    return { result };
  } catch (error) {
    // A callback that fails to get another lock has not been skipped.
    if (hasStarted) throw error;
    return skipOrThrow(error);
  }
}

export type Callback<Held, T> = (lease: Held) => T | Promise<T>;
type Arguments<Held, T> = [first: CallbackOptions | Callback<Held, T>, second?: Callback<Held, T>];

interface Methods<Held> {
  readonly waiting: <T>(...given: Arguments<Held, T>) => Promise<T>;
  readonly trying: <T>(...given: Arguments<Held, T>) => Promise<Tried<T>>;
}

/**
 * Makes `withNoun` and `tryWithNoun`. A try for which there is a `deadlock` fails, because it would be
 * skipped every time.
 */
export function callbackMethods<Held, Resolved extends ResolvedCallback>(
  noun: string,
  resolve: (options: CallbackOptions) => Resolved,
  run: <T>(options: Resolved, callback: Callback<Held, T>) => Promise<T>,
  skipOrThrow: (error: unknown, options: Resolved) => Promise<undefined>,
  deadlock?: (options: Resolved) => LockHeldError | undefined,
): Methods<Held> {
  return {
    async waiting(first, second) {
      const [given, callback] = optionsAndCallback(`with${noun}`, first, second);
      return run(resolve(given), callback);
    },
    async trying(first, second) {
      const [given, callback] = optionsAndCallback(`tryWith${noun}`, first, second);
      const options = withoutWait(resolve(given), given, `tryWith${noun} does not wait, so use with${noun}`);
      const error = deadlock?.(options);
      if (error !== undefined) throw error;
      return skipIfHeld(
        callback,
        (start) => run(options, start),
        (failure) => skipOrThrow(failure, options),
      );
    },
  };
}
