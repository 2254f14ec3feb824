/**
 * The string that identifies a lock's owner on the backends: a random secret, a colon and a human-readable
 * label. Marks may follow the secret, in this order. A reader ignores those that it doesn't know.
 *
 * - `~120000`: the TTL of a long lock.
 * - `@ID`: the run of `quorum-lock run` under a minimum hold, or `+300000`: the minimum hold of a callback.
 * - `=web-3/4121`: the host and process id, unless they are the label.
 * - `!`: the writer of a read/write lock.
 *
 * The secret is Redlock's unique value (Sanfilippo, "Distributed Locks with Redis"), and is new for each
 * attempt. If a client reused it, the delayed release of a failed attempt could delete the lock of its next
 * one. The label is percent-encoded, because a database may not use UTF-8.
 */

/** An owner has at most 255 characters, and percent-encoding can triple a label's length. */
export const MAX_LABEL_BYTES = 64;
/** What an owner has left after its secret (32), a long TTL (9) and the mark of a minimum hold (13). */
const MAX_SUFFIX_LENGTH = 255 - 32 - 9 - 13;

const SEPARATOR = ":";
const WRITER_MARK = "!";
const RUN_MARK = "@";
const MIN_HOLD_MARK = "+";
const HOLD = /^[^:+]*\+(\d+)/;
const RUN = /^[^:@]*@(\w+)/;
const PROCESS = /^[^:=]*=([\w.-]*)\/(\d+)/;
/** A label may contain "~" too, so only the secret is searched. */
const LONG_TTL = /^[^:~]*~(\d+)/;
/** Control characters, invisible characters and line breaks, which could falsify terminal or log output. */
const UNSEEN = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/u;

export function isReadable(text: string): boolean {
  return !UNSEEN.test(text);
}

/**
 * What follows the secret in an owner string. The label must have been validated. `process` is a host name
 * and a process id, such as "web-3:4121". If a label leaves too little room, the host name is cut at the
 * front.
 */
export function ownerSuffix(label: string, process: string = label): string {
  const suffix = SEPARATOR + encodeURI(label);
  if (process === label) return suffix;

  const room = MAX_SUFFIX_LENGTH - suffix.length - "=".length;
  const shown = process.replace(":", "/").slice(-room);
  // A part of a process id would name another process.
  return shown.includes("/") ? `=${shown}${suffix}` : suffix;
}

/** The host name and process id in an owner string, such as "web-3:4121". Undefined without that mark. */
export function processOf(owner: string): string | undefined {
  const [, host, pid] = PROCESS.exec(owner) ?? [];
  return pid === undefined ? undefined : `${host}:${pid}`;
}

/**
 * Marks an {@link ownerSuffix} as a writer's. Only reads depend on the mark: without it, a writer looks like
 * 16 readers.
 */
export function writerSuffix(suffix: string): string {
  return suffix.replace(SEPARATOR, WRITER_MARK + SEPARATOR);
}

/** Marks an {@link ownerSuffix} with the id of a run whose outcome is recorded. The id is alphanumeric. */
export function runSuffix(runId: string, suffix: string): string {
  return RUN_MARK + runId + suffix;
}

export function runIdOf(owner: string): string | undefined {
  return RUN.exec(owner)?.[1];
}

/**
 * Marks an {@link ownerSuffix} with the length of a callback's minimum hold. The mark must not be "*":
 * that one stands before the id of a run's record, which readers would then look for in vain.
 */
export function minHoldSuffix(minHoldMs: number, suffix: string): string {
  return MIN_HOLD_MARK + minHoldMs + suffix;
}

/** The length in an owner's {@link minHoldSuffix}, or undefined if it has none. */
export function minHoldMsOf(owner: string): number | undefined {
  const [, digits] = HOLD.exec(owner) ?? [];
  return digits === undefined ? undefined : Number(digits);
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
