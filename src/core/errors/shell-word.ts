/** Quotes keys as a shell reads them. An operator pastes them after `quorum-lock inspect`. */
import { Buffer } from "node:buffer";
import { JOINER } from "./escape.js";

/** Control characters, line breaks, invisible characters, and spaces other than the plain one. */
export const UNPRINTABLE: RegExp = new RegExp(`(?!${JOINER})[^\\p{L}\\p{M}\\p{N}\\p{P}\\p{S} ]`, "gu");
/** A shell still interprets these between double quotes. */
const SPECIAL_IN_QUOTES = /["$`\\!]/;

/**
 * A text with invisible characters is spelled out in bytes, as `$'…'`, so that it is safe to print and still
 * names the same key.
 */
export function shellWord(text: string): string {
  if (text.search(UNPRINTABLE) !== -1) return `$'${text.replace(/[^\p{L}\p{N} _#:./-]/gu, bytesOf)}'`;
  return SPECIAL_IN_QUOTES.test(text) ? `'${text.replaceAll("'", "'\\''")}'` : `"${text}"`;
}

function bytesOf(character: string): string {
  const bytes = [...Buffer.from(character)];
  return bytes.map((byte) => `\\x${byte.toString(16).padStart(2, "0")}`).join("");
}
