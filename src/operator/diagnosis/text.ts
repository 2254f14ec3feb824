/** Untrusted strings and times as text, for the terminal and the dashboard. */
import { shellWord, UNPRINTABLE } from "../../core/errors/shell-word.js";
import { hostTimeZone } from "./host-time-zone.js";

/** Letters, digits, emoji, and the punctuation that means nothing to a shell. */
const PLAIN_WORD = /^(?![#=])[\p{L}\p{M}\p{N}\p{So}_#=:./@%+,-]+$/u;

/** Shows a plain key as it is, and quotes any other, so that it can be pasted into a shell. */
export function keyText(key: string): string {
  return PLAIN_WORD.test(key) ? key : shellWord(key);
}

/** Such as "web-3:4121", or "payout-7 on web-3:4121" for a holder with a label of its own. */
export function holderName(label: string, process: string | undefined): string {
  return process === undefined ? keyText(label) : `${keyText(label)} on ${process}`;
}

/** A message on one line. It may have contained line breaks and terminal escape sequences. */
export function printable(text: string): string {
  return text
    .replace(/[\t\r\n]+ */g, " ")
    .replace(UNPRINTABLE, (odd) => `\\u{${odd.codePointAt(0)?.toString(16)}}`);
}

const UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["m", 60_000],
  ["s", 1_000],
] as const;

/**
 * A duration for a table: "41s", "12m", "3h5m", "2d". It may compare the clocks of two hosts, so it is
 * clamped at zero.
 */
export function roughMs(ms: number): string {
  const largest = UNITS.findIndex(([, unitMs]) => ms >= unitMs);
  const [unit, unitMs] = UNITS[largest] ?? ["s", Infinity];
  const count = Math.floor(Math.max(0, ms) / unitMs);
  if (count >= 10) return `${Math.round(ms / unitMs)}${unit}`;

  // "1h" for 119 minutes would mislead.
  const [smaller, smallerMs] = UNITS[largest + 1] ?? ["", Infinity];
  const rest = largest >= 0 ? Math.floor((ms % unitMs) / smallerMs) : 0;
  return `${count}${unit}${rest === 0 ? "" : `${rest}${smaller}`}`;
}

export function ageText(moment: Date): string {
  return roughMs(Date.now() - moment.getTime());
}

/** The time of day in this host's zone, with the date unless it is today. */
export function timeText(moment: Date | undefined): string {
  if (moment === undefined) return "?";
  const two = (number: number): string => String(number).padStart(2, "0");
  const day = `${moment.getFullYear()}-${two(moment.getMonth() + 1)}-${two(moment.getDate())}`;
  const time = moment.toTimeString().slice(0, 8);
  return moment.toDateString() === new Date().toDateString() ? time : `${day} ${time}`;
}

/** Must accompany any `timeText`, which has no zone suffix. */
export function timeZoneText(): string {
  // A zone without an IANA name, such as TZ=XYZ-3, is identified by its offset.
  const offset = new Date().toTimeString().replace(/^.*GMT([+-]\d\d)(\d\d).*$/, "UTC$1:$2");
  return `All times are ${hostTimeZone() ?? offset}.`;
}
