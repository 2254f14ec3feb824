/**
 * The text that names an owner on the backends: the secret of one attempt, and after a colon the label of its
 * locker, for people. Backends compare the whole text. The label is stored in ASCII, since a database may
 * have another encoding.
 */

/** MySQL keeps owners of 255 bytes, and a byte of UTF-8 may need three of them. */
export const MAX_LABEL_BYTES = 64;

const SEPARATOR = ":";
/** Control characters, invisible ones, and line breaks. They could change what a terminal or a log shows. */
const UNSEEN = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/u;

export function isReadable(text: string): boolean {
  return !UNSEEN.test(text);
}

/** The end of an owner's text, for a checked label. */
export function ownerSuffix(label: string): string {
  return SEPARATOR + encodeURI(label);
}

/** The label in an owner's text. Undefined where there is none, or none that a locker would write. */
export function labelOf(owner: string): string | undefined {
  const at = owner.indexOf(SEPARATOR);
  if (at < 0) return undefined;
  try {
    const label = decodeURIComponent(owner.slice(at + 1));
    return label !== "" && isReadable(label) ? label : undefined;
  } catch {
    return undefined;
  }
}

/** The part of an owner's text that only its holder knows. */
export function secretOf(owner: string): string {
  const at = owner.indexOf(SEPARATOR);
  return at < 0 ? owner : owner.slice(0, at);
}
