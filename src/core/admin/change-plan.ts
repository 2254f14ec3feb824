/** The first step of `change-servers.ts`: reads the servers, and plans the change or refuses it. */
import { formatList, formatValue } from "../errors/format.js";
import { InvalidOptionError, SameBackendError, type BackendError } from "../errors/errors.js";
import { DOCS } from "../errors/remedies.js";
import { optionNames, rejectUnknownOptions } from "../errors/validate.js";
import { LockerContext } from "../locker/context.js";
import type { Endpoint } from "../locker/endpoint/endpoint.js";
import { awaitConnections } from "../locker/query/await-connections.js";
import { query } from "../locker/query/query.js";
import { storedAddressOf } from "../options/membership.js";
import { checkBackend } from "../options/locker.js";
import { unreachable } from "../protocol/assert.js";
import {
  changeVerdict,
  hasMembershipOf,
  isForwarding,
  keepsLongLocks,
  membershipsOn,
  longestValidityMs,
  meetsEveryQuorum,
  resolveChange,
  type ChangedServer,
  type FoundServer,
} from "../protocol/membership-change.js";
import { membershipOf, toStored, type Membership, type StoredMembership } from "../protocol/membership.js";
import { isStoredVoters } from "../protocol/stored-voters.js";
import { quarantineMs } from "../protocol/validity.js";
import type { Backend, MembershipReading } from "../store/backend.js";
import { findLongLocks, type LongLock } from "./long-locks.js";

/** Options for `locker.admin.changeServers`. */
export interface ChangeServersOptions {
  /**
   * The old servers that are no longer among the backends. You may leave out dead ones, as long as they are
   * too few for a quorum of the old servers.
   */
  readonly remove?: readonly Backend[] | undefined;
  /**
   * Confirms that your clients will never again reach the old servers that don't respond, or aren't given:
   * they are switched off permanently, or only a copy of another deployment's data names them. If your
   * clients reach a quorum of them after all, a lock can have two holders. Default false.
   */
  readonly othersAreStopped?: boolean | undefined;
  /**
   * Goes ahead although that may free locks that are detached or have a TTL above `maxValidityMs`: those in
   * {@link ServerChange.longLocks}, or any that can't be listed. Default false.
   */
  readonly force?: boolean | undefined;
  /**
   * Confirms that the backends are the very same servers as before, under new addresses that your clients
   * will use. Never set it for a copy, such as a server that was loaded from a backup: the original would go
   * on granting locks. Name the original in `remove` instead. Default false.
   */
  readonly rename?: boolean | undefined;
  /** Stops the change, which then rejects with `ABORTED`. Locking stays paused until you repeat the call. */
  readonly signal?: AbortSignal | undefined;
  readonly onProgress?: ((progress: ChangeProgress) => void) | undefined;
}

/** The backends and settings that a server is set up for, that is, its membership. */
export interface ServerList {
  /** The `listId` with which a client may know these servers by other addresses. */
  readonly id: string;
  /** The addresses, each with its namespace. */
  readonly servers: readonly string[];
  readonly quorum: number;
  readonly maxValidityMs: number;
}

/** What `changeServers` does, or would do. */
export interface ServerChange {
  /**
   * The configurations that the servers were set up for. There are several after a mistake or an
   * interruption.
   */
  readonly from: readonly ServerList[];
  /** This locker's membership. Clients need the same addresses, or its id as their `listId`. */
  readonly to: ServerList;
  /** True if an earlier version of quorum-lock has used the servers. Its job records no longer count. */
  readonly isUpgrade: boolean;
  /** False if the servers are already set up for the new backends and settings. */
  readonly isNeeded: boolean;
  /** Roughly for how long no lock is granted, in milliseconds. */
  readonly pauseMs: number;
  /** The names of the backends that must write a snapshot during the pause, which adds to `pauseMs`. */
  readonly snapshotting: readonly string[];
  /**
   * The locks that would outlast the pause, and so may be freed early. Each is detached, or has a TTL above
   * `maxValidityMs`.
   */
  readonly longLocks: readonly LongLock[];
  /** True if there may be more of those, because too many old servers can't list their keys. */
  readonly mayHideLongLocks: boolean;
}

/**
 * - "waiting": the old leases may be valid for longer than the new quarantine lasts.
 * - "saving": a server is replacing its snapshot, so that a restart can't bring back the old configuration.
 * - "unsaved": a server can't do that, and the change goes on regardless.
 */
export type ChangeProgress =
  | { readonly state: "waiting"; readonly waitMs: number }
  | { readonly state: "saving"; readonly backend: string }
  | { readonly state: "unsaved"; readonly error: BackendError };

/** @internal */
export interface Server extends ChangedServer, Connection {}

interface Connection {
  readonly endpoint: Endpoint;
  readonly identity: MembershipReading["identity"];
  readonly fault: BackendError | undefined;
}

/** The new and the removed servers, and the membership to store on the former. @internal */
export interface Change {
  readonly servers: readonly Server[];
  readonly next: StoredMembership;
}

const OPTIONS = optionNames<ChangeServersOptions>({
  remove: true,
  othersAreStopped: true,
  force: true,
  rename: true,
  signal: true,
  onProgress: true,
});

/** See `Admin.planServerChange`. @internal */
export function planServerChange(
  context: LockerContext,
  options: ChangeServersOptions,
): Promise<ServerChange> {
  return withServers(context, options, (change) => planOf(context, change, options));
}

/** Reads all servers without writing, and keeps the removed ones open while `use` runs. @internal */
export async function withServers<T>(
  context: LockerContext,
  options: ChangeServersOptions,
  use: (change: Change) => Promise<T>,
): Promise<T> {
  const backends = checkedOptions(options);
  requireMembershipStorage([...context.resolved.backends, ...backends]);
  const removed = new LockerContext(
    { ...context.resolved, backends, logger: undefined },
    { system: context.system },
  );
  try {
    await Promise.all([context, removed].map((each) => awaitConnections(each, "all", options.signal)));
    const next = toStored(membershipOf(context.resolved.deployment));
    const found = await Promise.all([
      ...context.endpoints.map((endpoint) => readServer(context, { endpoint, isRemoved: false }, READ_ONLY)),
      ...removed.endpoints.map((endpoint) => readServer(context, { endpoint, isRemoved: true }, READ_ONLY)),
    ]);
    return await use(changeOf(found, next, options));
  } finally {
    await Promise.all(removed.endpoints.map((endpoint) => endpoint.close()));
  }
}

/**
 * Reads the servers again, which gives each blank one a record. Only that shows if one of them is listed
 * twice, so this may still refuse the change. It therefore leaves out a server that may be a copy: the read
 * would renew its record, and nothing would warn the next command.
 *
 * @internal
 */
export async function preparedForWrites(
  context: LockerContext,
  { servers, next }: Change,
  options: ChangeServersOptions,
): Promise<Change> {
  const current = servers.map(async (each) =>
    each.hasReplied && each.mayBeCopy !== true ? readServer(context, each, { readOnly: false }) : each,
  );
  const change = changeOf(await Promise.all(current), next, options);
  checkVerdict(change, options);
  return change;
}

function changeOf(
  found: readonly (FoundServer & Connection)[],
  next: StoredMembership,
  { rename = false }: ChangeServersOptions,
): Change {
  return { servers: resolveChange(found, next, { isRenaming: rename }), next };
}

async function readServer(
  context: LockerContext,
  { endpoint, isRemoved }: Pick<Server, "endpoint" | "isRemoved">,
  how: { readonly readOnly: boolean },
): Promise<FoundServer & Connection> {
  const answer = await query(context, endpoint, (session, requester) =>
    session.readMembership(how, requester),
  );
  const server = { endpoint, address: storedAddressOf(endpoint.backend), isRemoved };
  if (answer.kind === "reply") return { ...server, ...answer.reply, hasReplied: true, fault: undefined };
  return { ...server, ...SILENT, fault: answer.error };
}

const READ_ONLY = { readOnly: true } as const;
const SILENT = {
  hasReplied: false,
  membership: undefined,
  hasSameDurability: false,
  identity: undefined,
} as const;

/** Returns the removed backends. */
function checkedOptions(options: ChangeServersOptions): readonly Backend[] {
  rejectUnknownOptions(options, OPTIONS, "the options of changeServers");
  const { remove = [] } = options;
  if (!Array.isArray(remove)) throw new InvalidOptionError("remove", "an array of backends", remove);
  for (const name of ["othersAreStopped", "force", "rename"] as const) {
    const { [name]: value = false } = options;
    if (typeof value !== "boolean") throw new InvalidOptionError(name, "true or false", value);
  }
  return remove.map((backend: Backend, i) => checkBackend(`remove[${i}]`, backend));
}

function requireMembershipStorage(backends: readonly Backend[]): void {
  const { name } = backends.find(({ capabilities }) => capabilities.decidesAlone === true) ?? {};
  if (name === undefined) return;
  const message =
    `nothing was changed: ${name} can't store its configuration, so it can't refuse clients. Stop all clients, wait ` +
    "until their locks have expired, and start them with the new backends or settings";
  throw new InvalidOptionError("backends", "servers that can store their configuration", name, message);
}

/** Throws if the change isn't safe. @internal */
export async function planOf(
  context: LockerContext,
  change: Change,
  options: ChangeServersOptions,
): Promise<ServerChange> {
  const { servers, next } = change;
  const isNeeded = checkVerdict(change, options) === "ready";
  const pauseMs = isNeeded ? quarantineFor(context, longestValidityMs(servers, next)) : 0;

  const memberships = membershipsOn(servers);
  const changed = isNeeded ? servers.flatMap(({ hasReplied, endpoint }) => (hasReplied ? endpoint : [])) : [];
  const mayFreeLocks = isNeeded && !keepsLongLocks(servers, next);
  const { locks, listed } = await findLongLocks(context, mayFreeLocks ? changed : [], pauseMs);
  const complete = servers.filter(({ endpoint }) => listed.includes(endpoint));
  const ownMemberships = memberships.filter((each) => !isForwarding(each));
  const distinct = new Map(ownMemberships.map(serverListOf).map((each) => [JSON.stringify(each), each]));
  return {
    from: [...distinct.values()],
    to: serverListOf(next),
    isUpgrade: servers.some(({ membership }) => membership !== undefined && isStoredVoters(membership)),
    isNeeded,
    pauseMs,
    snapshotting: await snapshottingAmong(context, changed),
    longLocks: locks,
    mayHideLongLocks:
      mayFreeLocks &&
      (memberships.length === 0 || !memberships.every((old) => meetsEveryQuorum(old, complete))),
  };
}

/** A server that fails here can't save during the change either, which then reports it and doesn't wait. */
async function snapshottingAmong(
  context: LockerContext,
  endpoints: readonly Endpoint[],
): Promise<readonly string[]> {
  const nameIfSnapshotting = async (endpoint: Endpoint): Promise<readonly string[]> => {
    const isSaved = await query(context, endpoint, async (session) => session.save?.({ dryRun: true }));
    return isSaved.kind === "reply" && isSaved.reply === false ? [endpoint.backend.name] : [];
  };
  return (await Promise.all(endpoints.map(nameIfSnapshotting))).flat();
}

const GUIDE = `${DOCS}/operating/changing-servers.md`;
const IF_YOURS =
  "If they are your old servers, or those whose backups you have loaded, name them with remove (--remove), and make sure that they respond";
const IF_RENAMED =
  "Use rename (--rename) only for the very same servers, under addresses that your application will use, and " +
  "never for a copy or through a tunnel";
const IF_STOPPED =
  "If the old servers are switched off permanently, pass othersAreStopped (--others-are-stopped) instead";
/** With `remove`, the command would retire the other deployment's servers. */
const IF_FOREIGN = `If they belong to another application or environment, never remove them. For that case, and for servers that are switched off, see ${GUIDE}`;

/** Throws unless the change is safe. */
function checkVerdict(
  { servers, next }: Change,
  { othersAreStopped = false }: ChangeServersOptions,
): "ready" | "unchanged" {
  rejectDuplicates(servers);

  const verdict = changeVerdict(servers, next, { othersAreStopped });
  const silent = servers.filter(({ hasReplied }) => !hasReplied);
  const invalid = (option: string, rule: string, value: unknown, why: string): InvalidOptionError =>
    new InvalidOptionError(option, rule, value, `nothing was changed: ${why}`);
  const tooFewRemoved = (why: string, ...advice: readonly string[]): InvalidOptionError => {
    const faults = silent.map(({ fault }) => `; ${fault?.message}`).join("");
    const names = servers.filter(({ isRemoved }) => isRemoved).map(({ endpoint }) => endpoint.backend.name);
    return invalid(
      "remove",
      "enough old servers that respond",
      names.join(", "),
      [why + faults, ...advice].join(". "),
    );
  };

  switch (verdict.kind) {
    case "ready":
    case "unchanged":
      return verdict.kind;
    case "new-server-silent":
      throw silent.find(({ isRemoved }) => !isRemoved)?.fault as BackendError;
    case "same-id": {
      const why =
        `clients that are configured with ${formatList(verdict.old.servers)} have the listId ${formatValue(next.id)} too, and ` +
        `would go on locking. Choose another listId (--list-id) for the new backends, or see ${GUIDE}`;
      throw invalid("listId", "a new id", next.id, why);
    }
    case "old-membership-unknown": {
      const blank = servers.filter(
        (each) => each.isRemoved && each.hasReplied && each.membership === undefined,
      );
      const hints = blank.map(({ address }) => `; ${address} has no lock data, so check its prefix or table`);
      throw tooFewRemoved(
        `clients might still lock on the old servers${hints.join("")}`,
        "Name each old server with remove (--remove), and make sure that it responds",
        IF_STOPPED,
      );
    }
    case "old-membership-survives": {
      const { old } = verdict;
      const names = servers
        .filter(({ membership }) => membership?.id === old.id)
        .map(({ endpoint }) => endpoint.backend.name);
      const which = isForwarding(old) ? "that replaced" : "known to";
      const why = `clients might still lock on the servers ${which} ${formatList(names)} (${old.servers.join(", ")}), because too few of them were reached`;
      const onCopies = isForwarding(old) ? [] : adviceOnCopies(old, servers);
      throw tooFewRemoved(why, IF_YOURS, ...onCopies, IF_FOREIGN);
    }
    default:
      return unreachable(verdict);
  }
}

/** Empty unless a server stores `old` at an address that `old` doesn't name. */
function adviceOnCopies(old: Membership, servers: readonly Server[]): readonly string[] {
  const moved = servers.filter((each) => hasMembershipOf(old, each) && !old.servers.includes(each.address));
  const namesOf = (some: readonly Server[]): string =>
    formatList(some.map(({ endpoint }) => endpoint.backend.name));
  const unconfirmed = moved.filter(({ isRemoved, isRenamed }) => !isRemoved && !isRenamed);
  const restored = moved.filter(({ mayBeCopy }) => mayBeCopy === true);

  if (restored.length > 0) {
    const why = `The data on ${namesOf(restored)} comes from a backup or from before a restart, so it can't pass for the original`;
    return [why, `${IF_RENAMED}. It doesn't apply here`];
  }
  if (unconfirmed.length === 0) return [];
  return [
    `The data on ${namesOf(unconfirmed)} was stored under another address, so it may be a copy`,
    IF_RENAMED,
  ];
}

const IF_SAME_SERVER =
  "If it is the very same server, under an address that your application will use, drop remove (--remove) and " +
  "pass rename (--rename)";
/** Some stores, such as SQLite, keep their identity in their data, so a copy looks like the same server. */
const IF_EXACT_COPY =
  "If one is a copy of the other, don't use rename (--rename). Move to an empty server, or stop all clients " +
  "of the original permanently, and confirm that with othersAreStopped (--others-are-stopped) instead of removing it";

/**
 * A removed backend may share its server with a new one, as when only the prefix changes. It may
 * also share its incarnation, if the new one has a copy of its data.
 */
function rejectDuplicates(servers: readonly Server[]): void {
  for (const [i, { endpoint, identity, isRemoved, address }] of servers.entries()) {
    const isSame = ({ identity: other }: Server): boolean =>
      other?.serverId === identity?.serverId && (!isRemoved || other?.incarnation === identity?.incarnation);
    const same = identity && servers.slice(0, i).find(isSame);
    if (same === undefined) continue;

    const names = [same.endpoint.backend.name, endpoint.backend.name] as const;
    if (!isRemoved || same.isRemoved || same.address === address) throw new SameBackendError(names);
    throw new SameBackendError(
      names,
      "the same server, or have the same data",
      `${IF_SAME_SERVER}. ${IF_EXACT_COPY}`,
    );
  }
}

/** Each stored voter has an id of its own, which no client can use. */
function serverListOf(membership: Membership): ServerList {
  const { id, servers, quorum, maxValidityMs } = membership;
  return { id: isStoredVoters(membership) ? "" : id, servers, quorum, maxValidityMs };
}

/** @internal */
export function quarantineFor({ resolved, clockBounds }: LockerContext, maxValidityMs: number): number {
  const { clockSkewMs } = resolved.deployment;
  return quarantineMs({ maxValidityMs, clockSkewMs, driftPpm: clockBounds.driftPpm, lateByMs: 0 });
}
