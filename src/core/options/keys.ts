/** Validation of lock keys. */
import { Buffer } from "node:buffer";
import { InvalidKeyError, InvalidOptionError } from "../errors/errors.js";

/** The maximum length of a key, in UTF-8 bytes. */
export const MAX_KEY_BYTES = 512;
/** The maximum number of keys in one call. Each is a separate lock, with its own requests and renewals. */
export const MAX_KEYS = 1_000;

const LONE_SURROGATE = /\p{Surrogate}/u;

/** Returns the key, or throws `INVALID_KEY`. */
export function checkKey(key: string): string {
  if (typeof key !== "string") throw new InvalidKeyError("a string", key);
  if (key.length === 0) throw new InvalidKeyError("a non-empty string", key);

  // A UTF-16 code unit takes at most three bytes in UTF-8, so most keys don't have to be encoded to be
  // measured.
  const isShort = key.length * 3 <= MAX_KEY_BYTES;
  if (!isShort && (key.length > MAX_KEY_BYTES || Buffer.byteLength(key) > MAX_KEY_BYTES)) {
    throw new InvalidKeyError(`at most ${MAX_KEY_BYTES} bytes in UTF-8`, key);
  }

  // Encoding replaces every lone surrogate with U+FFFD, so two different keys would become the same lock.
  if (LONE_SURROGATE.test(key)) throw new InvalidKeyError("well-formed Unicode (no lone surrogate)", key);
  return key;
}

/** Returns one key or several as a list without duplicates. Throws `INVALID_KEY` or `INVALID_OPTION`. */
export function checkKeys(keys: string | readonly string[]): readonly string[] {
  if (typeof keys === "string" || !Array.isArray(keys)) return [checkKey(keys as string)];

  const unique = [...new Set<string>(keys)];
  if (unique.length > MAX_KEYS) {
    throw new InvalidOptionError("keys", `at most ${MAX_KEYS} different keys`, unique.length);
  }
  unique.forEach(checkKey);
  return unique;
}
