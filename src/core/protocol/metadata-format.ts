/**
 * The text of the metadata record, which is the same in every store. Only this file writes or parses it, and
 * `stored-voters.ts` for the versions that stored no membership.
 *
 * ```text
 * ql1 INCARNATION QUARANTINED_UNTIL QUARANTINE_MS MEMBERSHIP [intact=NAME/TIME] [NEWER_FIELDS]
 * ```
 *
 * - INCARNATION is `D.[ORIGIN.][LOSSES.]ID`. D is the first letter of the durability. ORIGIN comes from the
 *   store, and may have dots of its own. ID is random, and ends in `-evicted` if an eviction has started the
 *   incarnation.
 * - MEMBERSHIP is `blank`, or three words: `MEMBERSHIP_ID/DURABLE/QUORUM/MAX_VALIDITY_MS`, SERVERS and
 *   INITIAL_MEMBERS. Servers and initial members are separated by `;`, and `-` stands for none.
 *   INITIAL_MEMBERS is `retired` for a retired membership.
 * - In a retired membership, MEMBERSHIP_ID is `none` if the server was blank (`membership-change.ts`). It
 *   starts with `moved:` if SERVERS names the servers that have replaced this one.
 * - Two marks may stand among the initial members, because every version copies those to each server that it
 *   sets up: `unvouched` (`membership.ts`), and `kept-addresses`, which an earlier `change-servers` wrote and
 *   nothing reads.
 * - NAME is the end of the incarnation, and TIME is {@link Metadata.intactSinceMs}.
 *
 * Redis's scripts can't call this file, so two of them read the text themselves. `lua/read.lua` looks for
 * `blank` at the end, and `ql1 v.` at the start. `lua/run-batch.lua` repeats {@link isRecordOf}.
 */
import type { StoredMembership } from "./membership.js";
import { parseStoredVoters } from "./stored-voters.js";

/** Whether the store survives a restart, according to the clients' options. "off" disables the quarantine. */
export type Durability = "volatile" | "durable" | "off";

export interface Metadata {
  /**
   * Identifies one lifetime of the server's data under one membership.
   */
  readonly incarnation: string;
  /** When the quarantine ends, in milliseconds on the backend's clock. 0 if there is none. */
  readonly quarantinedUntil: number;
  /**
   * The length that the latest quarantine was given. Clients infer its age from this and from what is left of
   * it. They can't use their own length, which depends on their `clockSkewMs` and `driftPpm`: a client that
   * expects three seconds more would take a new quarantine for three seconds old, and restore its locks at
   * once (`mayRestoreLocks`).
   */
  readonly quarantineMs: number;
  /** Undefined if the server is blank. It then votes for nobody, so it needs no quarantine yet. */
  readonly membership: StoredMembership | undefined;
  /**
   * Since when the server has kept every lock, in milliseconds since 1970. Only calls with a minimum hold
   * depend on it (`min-hold.ts`). Undefined if the server can't have lost any, or if an older version has
   * written this incarnation. 0 after `init --assume-new`.
   */
  readonly intactSinceMs?: number | undefined;
  /**
   * The fields that a newer version has appended, as they are stored. We write them back unchanged, even into
   * a new incarnation. Otherwise every old client in a rolling upgrade would erase them.
   *
   * So a version may append a field if older clients can safely ignore it, and if it copes with a record that
   * lacks the field. Any other change needs a new format version, which stops older clients.
   */
  readonly newerFields?: string | undefined;
}

/** What an incarnation says about its server. */
export interface Source {
  readonly durability: Durability;
  /** See `StoreState.origin`. */
  readonly origin: string;
  /** See `StoreState.losses`. */
  readonly losses?: number | undefined;
}

// The record

const FORMAT_VERSION = 1;
const FORMAT = `ql${FORMAT_VERSION}`;
const TEXT = /^ql1 (\S+) (\d+) (\d+) (blank|[^\s/]+(?:\/\d+){3} \S+ \S+)(?: (\S+(?: \S+)*))?$/;
const BLANK = "blank";
const RETIRED = "retired";
const NOTHING = "-";
/**
 * Older clients copy unknown fields into the next incarnation. Without the name in this one, a restarted
 * server would inherit its predecessor's age.
 */
const INTACT_FIELD = /^intact=(\S+)\/(\d+)$/;
const INTACT_NAME_LENGTH = 16;
/** Separates the servers of a stored membership, and its initial members. */
export const LIST_SEPARATOR = ";";

export function formatMetadata(metadata: Metadata): string {
  const { incarnation, quarantinedUntil, quarantineMs, membership, intactSinceMs, newerFields } = metadata;
  // Rounded up, since a quarantine may be longer but never shorter.
  const quarantine = `${Math.ceil(quarantinedUntil)} ${Math.floor(quarantineMs)}`;
  const membershipText = membership === undefined ? BLANK : formatMembership(membership);
  const known = `${FORMAT} ${incarnation} ${quarantine} ${membershipText}`;
  const name = incarnation.slice(-INTACT_NAME_LENGTH);
  const intact = intactSinceMs === undefined ? undefined : `intact=${name}/${Math.ceil(intactSinceMs)}`;
  return [known, intact, newerFields].filter((part) => part !== undefined).join(" ");
}

function formatMembership({
  id,
  durable,
  quorum,
  maxValidityMs,
  servers,
  initialMembers,
  isRetired,
}: StoredMembership): string {
  const join = (items: readonly string[]): string => items.join(LIST_SEPARATOR) || NOTHING;
  const settings = `${id}/${durable}/${quorum}/${maxValidityMs}`;
  return `${settings} ${join(servers)} ${isRetired ? RETIRED : join(initialMembers)}`;
}

/** Returns undefined if the text isn't a metadata record in this format, or in the earlier one. */
export function parseMetadata(text: string): Metadata | undefined {
  const [, incarnation, quarantinedUntil, quarantineMs, membership, appended] = TEXT.exec(text) ?? [];
  if (incarnation === undefined || membership === undefined) return parseStoredVoters(text);
  return {
    incarnation,
    quarantinedUntil: Number(quarantinedUntil),
    quarantineMs: Number(quarantineMs),
    membership: membership === BLANK ? undefined : parseMembership(membership),
    ...parseAppended(appended?.split(" ") ?? [], incarnation),
  };
}

function parseAppended(
  fields: readonly string[],
  incarnation: string,
): Pick<Metadata, "intactSinceMs" | "newerFields"> {
  const [, name, sinceMs] = fields.map((field) => INTACT_FIELD.exec(field)).find(Boolean) ?? [];
  return {
    intactSinceMs: name === incarnation.slice(-INTACT_NAME_LENGTH) ? Number(sinceMs) : undefined,
    newerFields: fields.filter((field) => !INTACT_FIELD.test(field)).join(" ") || undefined,
  };
}

function parseMembership(text: string): StoredMembership {
  const split = (items: string): readonly string[] => (items === NOTHING ? [] : items.split(LIST_SEPARATOR));
  const [settings = "", servers = NOTHING, initialMembers = NOTHING] = text.split(" ");
  const [id = "", durable, quorum, maxValidityMs] = settings.split("/");
  return {
    id,
    servers: split(servers),
    durable: Number(durable),
    quorum: Number(quorum),
    maxValidityMs: Number(maxValidityMs),
    initialMembers: initialMembers === RETIRED ? [] : split(initialMembers),
    isRetired: initialMembers === RETIRED,
  };
}

/**
 * True if the text is a metadata record that only a newer version of quorum-lock can read: it has a higher
 * format version, or a durability that this version would never write. Such a server must not pass for blank,
 * since newer clients may hold locks on it.
 */
export function hasNewerFormat(text: string): boolean {
  const metadata = parseMetadata(text);
  if (metadata === undefined) return Number(/^ql(\d+) /.exec(text)?.[1]) > FORMAT_VERSION;
  return durabilityOf(metadata) === undefined;
}

// The incarnation

const DURABILITIES: readonly Durability[] = ["volatile", "durable", "off"];
/** An incarnation begins with the first letter of its durability. */
const DURABILITY_LENGTH = 1;
/** Lets every client name the cause of the quarantine. */
const AFTER_EVICTION = "-evicted";

export function formatIncarnation({ durability, origin, losses }: Source, id: string): string {
  const server = origin === "" ? `${durability[0]}.` : `${durability[0]}.${origin}.`;
  return losses === undefined ? server + id : `${server}${losses}.${id}`;
}

/** True if the incarnation was written for this source. Without `losses`, any number of them matches. */
export function isFrom(source: Source, incarnation: string): boolean {
  return incarnation.startsWith(formatIncarnation(source, ""));
}

/** The durability that a record was written with, or undefined if it is unknown to this version. */
export function durabilityOf({ incarnation }: Metadata): Durability | undefined {
  return DURABILITIES.find((kind) => incarnation.startsWith(`${kind[0]}.`));
}

/** The origin, followed by a dot and the number of losses if the store counts them. */
export function originOf(incarnation: string): string {
  return incarnation.slice(DURABILITY_LENGTH + ".".length, incarnation.lastIndexOf("."));
}

export function idOf(incarnation: string): string {
  return incarnation.slice(incarnation.lastIndexOf(".") + 1);
}

/**
 * True if the incarnation belongs to the server process or data set `origin`, which must not be empty. It may
 * be followed by a dot and the number of losses.
 *
 * An adapter checks this before it trusts a record that it has read earlier. Suppose B is replaced by a
 * replica or a snapshot that has B's record, but lacks its latest locks. The record alone would let it vote
 * without a quarantine.
 */
export function isIncarnationOf(origin: string, incarnation: string): boolean {
  return incarnation.startsWith(`.${origin}.`, DURABILITY_LENGTH);
}

/**
 * {@link isIncarnationOf} for the text of a whole record, without parsing it. `lua/run-batch.lua` repeats
 * this check.
 */
export function isRecordOf(origin: string, text: string): boolean {
  return text.startsWith(`.${origin}.`, FORMAT.length + " ".length + DURABILITY_LENGTH);
}

/** Marks the id of an incarnation that an eviction has started. */
export function afterEviction(id: string): string {
  return id + AFTER_EVICTION;
}

export function isAfterEviction(incarnation: string | undefined): boolean {
  return incarnation?.endsWith(AFTER_EVICTION) === true;
}
