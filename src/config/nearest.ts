/** "Did you mean" suggestions for misspelled names. */
import { InvalidConfigError, formatValue, placeText, type ConfigPlace } from "../core/errors/errors.js";
import { HIDDEN_NAME, isPlainWord } from "../core/errors/secrets.js";
import { FIELD_NAMES, type FieldName } from "./schema.js";

/** The name is only shown if it is a plain word, so `place` must not contain any other. */
export function unknownName(place: ConfigPlace, name: string, known: readonly string[]): InvalidConfigError {
  const shown = isPlainWord(name) ? formatValue(name) : HIDDEN_NAME;
  const near = nearest(name, known);
  if (near !== undefined) return misspelled(place, shown, near);
  const rule = `one of ${known.join(", ")}`;
  return new InvalidConfigError(place, rule, shown, `${unknownText(place, shown)}; expected ${rule}`);
}

/** `shown` is the name as a message may show it. */
export function misspelled(place: ConfigPlace, shown: string, meant: string): InvalidConfigError {
  const message = `${unknownText(place, shown)} (did you mean ${meant}?)`;
  return new InvalidConfigError(place, `spelled ${meant}`, shown, message);
}

function unknownText(place: ConfigPlace, shown: string): string {
  return `${placeText(place)}: unknown ${place.kind === "file" ? "key" : "name"} ${shown}`;
}

/** The property of a backend with this name. Throws an `InvalidConfigError` for an unknown one. */
export function fieldNamed(name: string, place: ConfigPlace): FieldName {
  const field = FIELD_NAMES.find((each) => each === name);
  if (field === undefined) throw unknownName(place, name, ["url", ...FIELD_NAMES]);
  return field;
}

/** The closest known word that is at most two edits away, with at most one edit per `share` letters. */
export function nearest(word: string, known: readonly string[], share = 2): string | undefined {
  const [best] = known
    .map((candidate) => ({ candidate, edits: editsBetween(word, candidate, 2) }))
    .filter(({ candidate, edits }) => edits <= candidate.length / share)
    .sort((a, b) => a.edits - b.edits);
  return best?.candidate;
}

/** True if at most one letter is missing, added, replaced or swapped with its neighbor. */
export function isTypoOf(word: string, meant: string): boolean {
  return editsBetween(word, meant, 1) <= 1;
}

/** The edit distance, counting a transposition as one edit. Infinity if it exceeds `max`. */
function editsBetween(a: string, b: string, max: number): number {
  if (a === b) return 0;
  if (max === 0) return Infinity;
  if (a[0] === b[0]) return editsBetween(a.slice(1), b.slice(1), max);
  const isSwapped = a[0] === b[1] && a[1] === b[0];
  const rests = [[1, 1], [1, 0], [0, 1], ...(isSwapped ? [[2, 2]] : [])] as const;
  return 1 + Math.min(...rests.map(([i, j]) => editsBetween(a.slice(i), b.slice(j), max - 1)));
}
