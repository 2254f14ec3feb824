/**
 * The string that identifies a lock's owner on the backends: a random secret, a colon and a human-readable label.
 *
 * The secret is Redlock's unique value (Sanfilippo, "Distributed Locks with Redis"), and is new for each attempt.
 * If a client reused it, the delayed release of a failed attempt could delete the lock of its next one. The label
 * is percent-encoded, because a database may not use UTF-8.
 */

/** MySQL stores owners of up to 255 bytes, and percent-encoding can triple a label's length. */
export const MAX_LABEL_BYTES = 64;

const SEPARATOR = ":";
/** Control characters, invisible characters and line breaks, which could falsify terminal or log output. */
const UNSEEN = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/u;

export function isReadable(text: string): boolean {
  return !UNSEEN.test(text);
}

/** What follows the secret in an owner string. The label must have been validated. */
export function ownerSuffix(label: string): string {
  return SEPARATOR + encodeURI(label);
}

/** The label of an owner string. Undefined if it has none, or one that no locker would write. */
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

/** The random part of an owner string. */
export function secretOf(owner: string): string {
  const at = owner.indexOf(SEPARATOR);
  return at < 0 ? owner : owner.slice(0, at);
}
