/** Arguments for the properties of the guards. */
import { MAX_FENCE } from "../../../src/core/protocol/token.js";
import { fc } from "../../support/fast-check.js";
import { ODD_KEYS } from "../../integration/guards/holders.js";

export const MAX_TOKEN: number = Number(MAX_FENCE);

export const keys: fc.Arbitrary<string> = fc.oneof(
  fc.constantFrom(...ODD_KEYS),
  fc.string({ unit: "binary", minLength: 1 }),
);

export const tokens: fc.Arbitrary<number> = fc.oneof(fc.nat(100), fc.integer({ min: 0, max: MAX_TOKEN }));

/** Any sequence of these parts. Random characters would hardly ever mean anything to a parser. */
export function textsOf(...parts: readonly string[]): fc.Arbitrary<string> {
  return fc.string({ unit: fc.constantFrom(...parts), maxLength: 8 });
}

/** Tokens, and texts that `Number` or `parseInt` would take for one. */
export const tokenTexts: fc.Arbitrary<string> = fc.oneof(
  tokens.map(String),
  fc.bigInt(MAX_FENCE - 2n, MAX_FENCE + 4n).map(String),
  textsOf("0", "1", "9", "-", "+", ".", "e", "x", " ", "\n", ","),
);

/** True if the text is the only way to write some token. */
export function isTokenText(text: string): boolean {
  return /^\d+$/.test(text) && String(BigInt(text)) === text && BigInt(text) <= MAX_FENCE;
}

/** The result of a call, or the code of its error. */
export function outcomeOf(call: () => unknown): unknown {
  try {
    return call();
  } catch (error) {
    return (error as { readonly code?: unknown }).code ?? error;
  }
}
