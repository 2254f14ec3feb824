/** Keys and replies come from outside, and must not be able to falsify a terminal or a log. */

/** Control characters but line feed and tab, invisible ones, and those that change the text's direction. */
const UNSEEN = /(?![\n\t])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

/** Writes such characters as `\u202e`. Applied to JSON, the result still parses to the same value. */
export function escapeUnseen(text: string): string {
  return text.replace(UNSEEN, (character) => character.split("").map(escapeCodeUnit).join(""));
}

function escapeCodeUnit(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}
