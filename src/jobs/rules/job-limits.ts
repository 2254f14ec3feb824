/**
 * Bounds the size of a job record, as the history limits of a Kubernetes CronJob do. Lengths are those of the
 * stored form, which is JSON in pure ASCII.
 */

/** The limits below keep the longest record within this. MySQL's column holds 10,752 bytes. */
export const MAX_JOB_TEXT_LENGTH = 10_600;
export const MAX_CRON_LENGTH = 300;
export const MAX_LABEL_LENGTH = 80;
const MAX_REASON_LENGTH = 180;

const ELLIPSIS = "...";
const NEEDS_ESCAPE = /[^ -~]|["\\]/;

/** A label as it is stored. A long one keeps its end, which has the pod's suffix and the process id. */
export function storedLabel(label: string): string {
  if (encodedLength(label) <= MAX_LABEL_LENGTH) return label;
  return ELLIPSIS + fitting(Array.from(label).toReversed(), MAX_LABEL_LENGTH).toReversed().join("");
}

/** An error message as it is stored. */
export function storedReason(reason: string): string {
  if (encodedLength(reason) <= MAX_REASON_LENGTH) return reason;
  return fitting(Array.from(reason.slice(0, MAX_REASON_LENGTH)), MAX_REASON_LENGTH).join("") + ELLIPSIS;
}

/** As many of the first characters as fit next to an ellipsis. */
function fitting(characters: readonly string[], maxLength: number): string[] {
  let room = maxLength - ELLIPSIS.length;
  return characters.filter((character) => (room -= encodedLength(character)) >= 0);
}

export function encodedLength(text: string): number {
  return NEEDS_ESCAPE.test(text) ? asciiJson(text).length - '""'.length : text.length;
}

export function asciiJson(value: unknown): string {
  const escape = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return JSON.stringify(value).replace(/[^ -~]/g, escape);
}
