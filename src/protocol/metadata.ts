/**
 * The metadata record: what a backend stores about its own memory. It names the memory and the deployment, and
 * says until when the backend does not vote. Every store keeps the same text.
 */
import { isSameMembership, parseMembership, afterInstall } from "./membership.js";
import { maxAttemptMs } from "./timing.js";

/** The kind of memory, by the options of the clients. "off": it never forgets, so nobody watches it. */
export type Durability = "volatile" | "durable" | "off";

export interface Metadata {
  /** All clients of a deployment must agree on it. */
  readonly maxTtlMs: number;
  /** Names the memory: its kind, its origin, and a random part, with dots between. */
  readonly incarnation: string;
  /** Milliseconds of the backend's clock; 0 for none. */
  readonly quarantinedUntil: number;
  /**
   * The set of servers that decide, as `protocol/membership.ts` writes it. Undefined until somebody has told it; {@link
   * WAS_IN_USE} after a quarantine by hand.
   */
  readonly membership: string | undefined;
  /** The next set, which a command has noted and nobody uses yet. See `protocol/reconfiguration.ts`. */
  readonly pending: string | undefined;
  /** The highest token of a command that changes the set; 0 for none. */
  readonly ballot: bigint;
  /**
   * Since this time, the server has lost no data, and every quorum that recorded a job run overlaps the current
   * quorums. It turns "no record" into "has not run" (`last-run.ts`). In milliseconds of the server's wall clock, or
   * of a client's if the server has none; 0 means always.
   *
   * A data loss is dated by the first request after it, never by the server's uptime. A server that was started from a
   * copy may have run next to the original for days before clients were switched over to it.
   */
  readonly since: number;
}

/** The metadata record that the clients of this deployment expect. */
export interface MetadataExpectation {
  readonly maxTtlMs: number;
  readonly durability: Durability;
  /** Names the process or store, where it can be told. Another origin is another memory. No blanks. */
  readonly origin: string;
  /** Counts partial losses, such as evictions; undefined where they cannot happen or do not show. */
  readonly losses?: number | undefined;
  readonly quarantineMs: number;
  /** The longest quarantine, where the store itself may lengthen one. Default `quarantineMs`. */
  readonly maxQuarantineMs?: number | undefined;
}

export interface FreshMetadata {
  /** The random part of its name. */
  readonly id: string;
  /** The backend's clock. */
  readonly nowMs: number;
  /** See {@link Metadata.since}. */
  readonly since: number;
}

const TEXT = /^ql1 (\S+) (\d+) (\d+) (\S+) (\S+) (\d+) (\d+)$/;
const NOTHING = "-";
/** In the place of a set: no bootstrap ends this quarantine. */
const WAS_IN_USE = "?";

export function formatMetadata(metadata: Metadata): string {
  const { incarnation, maxTtlMs, quarantinedUntil, membership, pending, ballot, since } = metadata;
  // Rounded up, since a quarantine may be longer but never shorter.
  const until = Math.ceil(quarantinedUntil);
  return `ql1 ${incarnation} ${maxTtlMs} ${until} ${membership ?? NOTHING} ${pending ?? NOTHING} ${ballot} ${Math.ceil(since)}`;
}

/** Reads a stored text; undefined when it is no metadata record of this format. */
export function parseMetadata(text: string): Metadata | undefined {
  const [, incarnation, maxTtlMs, quarantinedUntil, membership, pending, ballot, since] =
    TEXT.exec(text) ?? [];
  if (incarnation === undefined) return undefined;
  return {
    incarnation,
    maxTtlMs: Number(maxTtlMs),
    quarantinedUntil: Number(quarantinedUntil),
    membership: membership === NOTHING ? undefined : membership,
    pending: pending === NOTHING ? undefined : pending,
    ballot: BigInt(ballot ?? 0),
    since: Number(since),
  };
}

/** True when the metadata record was written by clients with the same settings and kind of memory. */
export function metadataFits(metadata: Metadata, { maxTtlMs, durability }: MetadataExpectation): boolean {
  return durabilityOf(metadata) === durability && metadata.maxTtlMs === maxTtlMs;
}

/** The kind of memory in a metadata record; undefined for an unknown kind. */
export function durabilityOf({ incarnation }: Metadata): Durability | undefined {
  return DURABILITIES.find((kind) => incarnation.startsWith(`${kind[0]}.`));
}

const DURABILITIES: readonly Durability[] = ["volatile", "durable", "off"];

/**
 * The metadata record that the present memory must have: the one found if it belongs to this memory, else a new
 * one in quarantine, with the set that was found.
 *
 * Any loss may have been a lock, so each loss makes another memory. A store that evicts all the time would
 * get a new record at every look. Therefore a loss in the first half of a quarantine waits for the second
 * half.
 */
export function metadataOf(
  found: Metadata | undefined,
  expected: MetadataExpectation,
  fresh: FreshMetadata,
): Metadata {
  const { source, name } = namesOf(expected);
  const isSame =
    found?.incarnation.startsWith(name) === true ||
    (found?.incarnation.startsWith(source) === true &&
      quarantineLeftMs(found, fresh.nowMs) > expected.quarantineMs / 2);
  return isSame ? withinOneQuarantine(found, expected, fresh) : newMetadata(expected, fresh, found);
}

/** How long ago {@link Metadata.since} was. Returns 0 if the server has lost data that its record doesn't reflect yet. */
export function intactForMs(metadata: Metadata, expected: MetadataExpectation, wallMs: number): number {
  const isCurrent = metadata.incarnation.startsWith(namesOf(expected).name);
  return isCurrent ? Math.max(0, wallMs - metadata.since) : 0;
}

/**
 * Returns `next`, with `since` advanced if it changes the membership.
 *
 * Suppose a run is recorded on A and B, and the membership then shrinks to C. C has lost nothing and has no record of
 * the run, so it would let the run start again. Hence every membership change advances `since`, on every server.
 *
 * It advances to one quarantine ago, not to now, so that frequent jobs keep running. That is safe because the quorums
 * of consecutive memberships overlap, and each membership lasts at least one quarantine (`reconfiguration.ts`).
 */
export function withMembershipChangeDated(
  before: Metadata,
  next: Metadata,
  { wallMs, quarantineMs }: { readonly wallMs: number; readonly quarantineMs: number },
): Metadata {
  const previous = parseMembership(before.membership);
  const current = parseMembership(next.membership);
  if (current === undefined) return next;

  const isUnchanged = previous === undefined ? before.since === 0 : isSameMembership(previous, current);
  if (isUnchanged) return next;

  const isOtherDeployment = previous !== undefined && previous.deploymentId !== current.deploymentId;
  const changedMs = isOtherDeployment ? wallMs : wallMs - quarantineMs;
  return { ...next, since: Math.max(before.since, changedMs) };
}

/** A quarantine that ends later was written before the clock was set back. It begins anew. */
function withinOneQuarantine(
  metadata: Metadata,
  { quarantineMs, maxQuarantineMs = quarantineMs }: MetadataExpectation,
  { nowMs }: FreshMetadata,
): Metadata {
  if (quarantineLeftMs(metadata, nowMs) <= maxQuarantineMs + ROUNDED_UP_MS) return metadata;
  return { ...metadata, quarantinedUntil: nowMs + quarantineMs };
}

/** {@link formatMetadata} rounds up by less than this. */
const ROUNDED_UP_MS = 1;

function newMetadata(
  expected: MetadataExpectation,
  { id, nowMs, since }: FreshMetadata,
  { membership, pending, ballot = 0n }: Partial<Metadata> = {},
): Metadata {
  const { maxTtlMs, durability, quarantineMs } = expected;
  return {
    incarnation: namesOf(expected).name + id,
    maxTtlMs,
    quarantinedUntil: durability === "off" ? 0 : nowMs + quarantineMs,
    membership,
    pending,
    ballot,
    since,
  };
}

/** Prefixes of incarnations: `source` for the same origin, `name` for the same origin and losses. */
function namesOf({ durability, origin, losses }: MetadataExpectation): {
  readonly source: string;
  readonly name: string;
} {
  const source = origin === "" ? `${durability[0]}.` : `${durability[0]}.${origin}.`;
  return { source, name: losses === undefined ? source : `${source}${losses}.` };
}

/**
 * The record that votes from `atMs` on; undefined where nothing changes. No quarantine gets longer. `membership`: that
 * of a bootstrap. If it arrives late, the server may have been taken back, and waits for the locks of that first
 * start.
 */
export function metadataBootstrapped(
  metadata: Metadata,
  incarnation: string,
  { membership, atMs = 0 }: { readonly membership?: string | undefined; readonly atMs?: number } = {},
): Metadata | undefined {
  if (metadata.incarnation !== incarnation || metadata.quarantinedUntil <= atMs) return undefined;
  const { membership: before = membership } = metadata;
  if (
    membership !== undefined &&
    parseMembership(before)?.deploymentId !== parseMembership(membership)?.deploymentId
  )
    return undefined;
  return { ...metadata, quarantinedUntil: atMs, membership: before };
}

/**
 * The record with the set that was told, if it is still that memory; undefined where nothing changes. A server that
 * is taken back begins a quarantine that lasts until `untilMs`, since programs with an old list may hold locks there.
 */
export function metadataAfterInstall(
  metadata: Metadata,
  incarnation: string,
  { incoming, untilMs }: { readonly incoming: string; readonly untilMs: number },
): Metadata | undefined {
  const { membership, isReclaimed } = afterInstall(metadata.membership, incoming);
  if (metadata.incarnation !== incarnation || membership === metadata.membership) return undefined;
  const isWaiting = isReclaimed && durabilityOf(metadata) !== "off";
  // A set that programs use was decided, and so is the step that led to it.
  return {
    ...metadata,
    quarantinedUntil: isWaiting ? untilMs : metadata.quarantinedUntil,
    membership,
    pending: undefined,
  };
}

/** What a command has the server store, if it has still what the command has seen. */
export interface MembershipUpdate {
  /** The token of the command. The server refuses it once it has seen a higher one. */
  readonly ballot: bigint;
  readonly expected?: Pick<Metadata, "incarnation" | "membership" | "pending">;
  readonly next?: Pick<Metadata, "membership" | "pending">;
}

/**
 * "promised": nothing but the token was to be written. "conflict": the server has something else than the command has seen.
 * "preempted": another command has begun since.
 */
export type MembershipUpdateResult = "promised" | "written" | "conflict" | "preempted";

export function metadataAfterUpdate(
  metadata: Metadata,
  { ballot, expected, next: change }: MembershipUpdate,
): { readonly result: MembershipUpdateResult; readonly next: Metadata | undefined } {
  if (metadata.ballot > ballot) return { result: "preempted", next: undefined };
  const next = { ...metadata, ballot };
  if (expected === undefined || change === undefined) {
    return { result: "promised", next: metadata.ballot === ballot ? undefined : next };
  }
  const isSame =
    metadata.incarnation === expected.incarnation &&
    metadata.membership === expected.membership &&
    metadata.pending === expected.pending;
  if (!isSame) return { result: "conflict", next: undefined };
  return { result: "written", next: { ...next, ...change } };
}

/**
 * The record of a quarantine by hand: as if the memory were new, maybe with new settings. It forgets the set, since a
 * backup may have brought back an old one.
 */
export function metadataQuarantined(expected: MetadataExpectation, fresh: FreshMetadata): Metadata {
  return newMetadata(expected, fresh, { membership: WAS_IN_USE });
}

/** By the clock of a backend, which may run fast and the clock of the client slow, by {@link MAX_DRIFT}. */
export function longestAttemptMs(maxTtlMs: number): number {
  return Math.ceil((maxAttemptMs(maxTtlMs) * (1 + MAX_DRIFT)) / (1 - MAX_DRIFT)) + 2;
}

const MAX_DRIFT = 0.1;

/** True when no attempt can win any more with a grant that the quarantined backend forgot. */
export function mayRestoreLocks(
  remainingMs: number,
  { quarantineMs, maxTtlMs }: { readonly quarantineMs: number; readonly maxTtlMs: number },
): boolean {
  return quarantineMs - remainingMs >= longestAttemptMs(maxTtlMs);
}

/** The rest of the quarantine in milliseconds; 0 when the backend votes. */
export function quarantineLeftMs(metadata: Metadata, nowMs: number): number {
  return Math.max(0, metadata.quarantinedUntil - nowMs);
}
