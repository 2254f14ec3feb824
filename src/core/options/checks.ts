/** Validation that several options share. */
import { Buffer } from "node:buffer";
import { isReadable, MAX_LABEL_BYTES, ownerSuffix } from "../protocol/owner.js";
import { MAX_FENCE, tokenIn } from "../protocol/token.js";
import { validityMs, type ClockBounds } from "../protocol/validity.js";
import { InvalidOptionError, formatValue } from "../errors/errors.js";
import { checkInteger } from "../errors/validate.js";
import { LIMITS } from "./limits.js";

/** Checks the token to which a counter will be raised. Throws `INVALID_OPTION`. */
export function checkToken(option: string, value: number | bigint | string): number {
  const token = tokenIn(value);
  if (token !== undefined && token >= 1) return token;
  throw new InvalidOptionError(option, `a whole number from 1 to ${MAX_FENCE}`, value);
}

export function checkValidity(option: "ttlMs" | "maxValidityMs", ms: number, clockBounds: ClockBounds): void {
  if (validityMs(ms, clockBounds) > 0) return;
  throw new InvalidOptionError(option, "longer than the clock safety margin for these backends", ms);
}

/** Checks a TTL in milliseconds. Throws `INVALID_OPTION`. */
export function checkTtl(option: string, value: number): number {
  return checkInteger(option, value, { min: LIMITS.minTtlMs, max: LIMITS.maxTtlMs });
}

/** Checks a label, and returns it as the backends store it. Throws `INVALID_OPTION`. */
export function checkedSuffix(label: string, process: string): string {
  const isLabel =
    typeof label === "string" &&
    label.trim() !== "" &&
    label.length <= MAX_LABEL_BYTES &&
    Buffer.byteLength(label) <= MAX_LABEL_BYTES &&
    isReadable(label);
  if (isLabel) return ownerSuffix(label, process);
  const rule = `readable text of 1 to ${MAX_LABEL_BYTES} bytes in UTF-8, without line breaks or control characters`;
  throw new InvalidOptionError("label", rule, label);
}

export function checkWait(value: number): number {
  return checkInteger("waitMs", value, { min: 0, max: LIMITS.maxWaitMs });
}

export function oneOf<T extends string>(option: string, value: T, allowed: readonly T[]): T {
  if (!allowed.includes(value)) {
    throw new InvalidOptionError(
      option,
      `one of ${allowed.map((each) => formatValue(each)).join(", ")}`,
      value,
    );
  }
  return value;
}
