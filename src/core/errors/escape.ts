/** Keys and replies come from outside, and must not be able to falsify a terminal or a log. */

/**
 * The source of a pattern for a joiner that is part of the spelling, as within an emoji, or a word in Persian
 * or Hindi. It has no glyph, but shows in the shape of its neighbours.
 */
export const JOINER: string =
  /(?<=[\p{Extended_Pictographic}\p{Emoji_Modifier}\p{Script=Arabic}\p{M}])(?:\u200c|\u200d)(?=[\p{Extended_Pictographic}\p{L}])/u
    .source;

/** Control characters but line feed and tab, invisible ones, and those that change the text's direction. */
const UNSEEN = new RegExp(`(?![\\n\\t]|${JOINER})[\\p{Cc}\\p{Cf}\\p{Zl}\\p{Zp}]`, "gu");

/** Writes such characters as `\u202e`. Applied to JSON, the result still parses to the same value. */
export function escapeUnseen(text: string): string {
  return text.replace(UNSEEN, (character) => character.split("").map(escapeCodeUnit).join(""));
}

function escapeCodeUnit(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}
