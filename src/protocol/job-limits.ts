/** Bounds the size of a job record. Lengths are those of its stored form, which is JSON in pure ASCII. */

/** The limits below keep the longest record within this. MySQL's column holds 8,192 bytes. */
export const JOB_TEXT_LENGTH_MAX = 8_000;
export const CRON_LENGTH_MAX = 300;
export const LABEL_LENGTH_MAX = 80;
const REASON_LENGTH_MAX = 240;

const ELLIPSIS = "...";

/** A label as it is stored. A long one keeps its end, which has the pod's suffix and the process id. */
export function storedLabel(label: string): string {
  if (encodedLength(label) <= LABEL_LENGTH_MAX) return label;
  return ELLIPSIS + fitting(Array.from(label).toReversed(), LABEL_LENGTH_MAX).toReversed().join("");
}

/** An error message as it is stored. */
export function storedReason(reason: string): string {
  if (encodedLength(reason) <= REASON_LENGTH_MAX) return reason;
  return fitting(Array.from(reason.slice(0, REASON_LENGTH_MAX)), REASON_LENGTH_MAX).join("") + ELLIPSIS;
}

/** As many of the first characters as fit next to an ellipsis. */
function fitting(characters: readonly string[], lengthMax: number): string[] {
  let room = lengthMax - ELLIPSIS.length;
  const end = characters.findIndex((character) => (room -= encodedLength(character)) < 0);
  return end < 0 ? [...characters] : characters.slice(0, end);
}

export function encodedLength(text: string): number {
  return asciiJson(text).length - '""'.length;
}

export function asciiJson(value: unknown): string {
  const escape = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return JSON.stringify(value).replace(/[^ -~]/g, escape);
}
