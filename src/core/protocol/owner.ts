/**
 * The string that identifies a lock's owner on the backends: a random secret, a colon and a human-readable
 * label. The secret of a long lock ends with its TTL, as in `SECRET~120000:LABEL`. The writer of a read/write
 * lock adds "!" before the colon, and `quorum-lock run --min-hold` adds "@" and the id of its run.
 *
 * The secret is Redlock's unique value (Sanfilippo, "Distributed Locks with Redis"), and is new for each
 * attempt. If a client reused it, the delayed release of a failed attempt could delete the lock of its next
 * one. The label is percent-encoded, because a database may not use UTF-8.
 */

/** MySQL stores owners of up to 255 bytes, and percent-encoding can triple a label's length. */
export const MAX_LABEL_BYTES = 64;

const SEPARATOR = ":";
const WRITER_MARK = "!";
const RUN_MARK = "@";
/** A label may contain "~" too, so only the secret is searched. */
const LONG_TTL = /^[^:~]*~(\d+)/;
/** Control characters, invisible characters and line breaks, which could falsify terminal or log output. */
const UNSEEN = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/u;

export function isReadable(text: string): boolean {
  return !UNSEEN.test(text);
}

/** What follows the secret in an owner string. The label must have been validated. */
export function ownerSuffix(label: string): string {
  return SEPARATOR + encodeURI(label);
}

/**
 * Marks an {@link ownerSuffix} as a writer's. Only reads depend on the mark: without it, a writer looks like
 * 16 readers.
 */
export function writerSuffix(suffix: string): string {
  return WRITER_MARK + suffix;
}

/** Marks an {@link ownerSuffix} with the id of a run whose outcome is recorded. The id has no ":" or "~". */
export function runSuffix(runId: string, suffix: string): string {
  return RUN_MARK + runId + suffix;
}

export function runIdOf(owner: string): string | undefined {
  return secretOf(owner).split(RUN_MARK)[1];
}

export function isWriter(owner: string): boolean {
  return secretOf(owner).endsWith(WRITER_MARK);
}

/**
 * What follows the secret of a long lock, whose TTL exceeds `maxValidityMs`. Empty for any other lock.
 *
 * A waiter that finds an implausibly late expiry assumes that the server's clock was set back, and shortens
 * the lock (`acquireKey`). Without this mark, it would cut a two-minute lock to half a minute. An owner can't
 * change, so no extension may ask for more than {@link longestExtensionMs}.
 */
export function longTtlMark(ttlMs: number, maxValidityMs: number): string {
  return ttlMs > maxValidityMs ? `~${ttlMs}` : "";
}

/** The TTL in an owner's {@link longTtlMark}, or 0 if it has none. */
export function longTtlMsOf(owner: string): number {
  return Number(LONG_TTL.exec(owner)?.[1] ?? 0);
}

export function isLongLock(owner: string): boolean {
  return LONG_TTL.test(owner);
}

/** The longest TTL to which this owner's lock may be extended. */
export function longestExtensionMs(owner: string, maxValidityMs: number): number {
  return Math.max(longTtlMsOf(owner), maxValidityMs);
}

/** The label in an owner string or an {@link ownerSuffix} that this process has made. */
function ownLabelOf(owner: string): string {
  return decodeURIComponent(owner.slice(owner.indexOf(SEPARATOR) + 1));
}

/**
 * The label of an owner string from a backend. Undefined if it has none, or one that no locker would write.
 */
export function labelOf(owner: string): string | undefined {
  if (!owner.includes(SEPARATOR)) return undefined;
  try {
    const label = ownLabelOf(owner);
    return label !== "" && isReadable(label) ? label : undefined;
  } catch {
    return undefined;
  }
}

/** An owner string without its label. */
export function secretOf(owner: string): string {
  const at = owner.indexOf(SEPARATOR);
  return at < 0 ? owner : owner.slice(0, at);
}
