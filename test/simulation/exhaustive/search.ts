/**
 * A breadth-first search through every history of a small world, in which the shipped functions of
 * `protocol/membership.ts` and `protocol/membership-change.ts` make every decision.
 *
 * Time is left out. One lease is won at any moment and then stays valid, so only a quarantine that starts
 * after that moment bars a server. A client may miss any server, and stop after any write.
 */
import {
  changeVerdict,
  forwarding,
  resolveChange,
  retired,
  type ChangedServer,
} from "../../../src/core/protocol/membership-change.js";
import { majority } from "../../../src/core/protocol/quorum.js";
import {
  isSameMembership,
  toStored,
  membershipsToWrite,
  type Membership,
  type FoundMembership,
  type StoredMembership,
} from "../../../src/core/protocol/membership.js";

/**
 * Servers are letters, and a membership is a word such as "ABC". In `changeTo`, "a" is another address of A.
 */
export interface Bounds {
  readonly members: string;
  readonly durable?: string;
  /** A wrong membership, which is deployed once `members` is in use. */
  readonly wrong?: string;
  /** The new membership of `change-servers`, which may be interrupted and repeated any number of times. */
  readonly changeTo?: string;
  /** The command has `--rename`. */
  readonly isRenaming?: boolean;
  /**
   * New servers that may be loaded from a backup, and the old ones whose backup that is. Nothing shows that
   * they are copies, and the operator may forget `--remove`.
   */
  readonly copies?: Readonly<Record<string, string>>;
  /** How many servers of `members` may lose their data once there is a second membership. Default 0. */
  readonly losses?: number;
  /** One client reads one server at a time, and its writes may be delayed for any time. */
  readonly hasSlowClient?: boolean;
  /** `init` may run while the lease is held. */
  readonly hasLateInit?: boolean;
}

interface Server {
  readonly membership?: StoredMembership | undefined;
  readonly hasLock?: boolean;
  readonly isBarred?: boolean;
  /** It is blank, and has lost its data since the lease began. */
  readonly isYoung?: boolean;
}

/** An incarnation is the server's letter for as long as it lasts, and `renamed` afterwards. */
interface Write {
  readonly server: string;
  readonly membership: StoredMembership;
  readonly skipsQuarantine: boolean;
}

interface SlowClient {
  readonly members: string;
  readonly remembers: boolean;
  readonly previous: readonly FoundMembership[];
  readonly seen: readonly (FoundMembership | null)[];
}

export interface World {
  readonly servers: Readonly<Record<string, Server>>;
  readonly isHeld: boolean;
  /** The memberships whose clients are running. */
  readonly running: readonly string[];
  /** By its members, each stored membership with all the initial members that any client may remember. */
  readonly remembered: Readonly<Record<string, StoredMembership>>;
  readonly slow?: SlowClient | undefined;
  /** The slow client's writes. Each is dropped when its server gets a new incarnation. */
  readonly delayed: readonly Write[];
  /** The writes that a command has yet to make. It fails if one of their servers gets a new incarnation. */
  readonly command?: Readonly<Record<(typeof PHASES)[number], readonly Write[]>> | undefined;
  readonly hasChangeBegun: boolean;
  readonly losses: number;
}

/** A command finishes each of these before it begins the next. */
const PHASES = ["retires", "forwards", "installs"] as const;

type Step = readonly [description: string, next: World];

/** Returns a shortest history that ends in a wanted state, if there is any. */
export function search(
  bounds: Bounds,
  isWanted: (world: World, bounds: Bounds) => boolean,
): { readonly states: number; readonly history: readonly string[] | undefined } {
  const names = new Set(bounds.members + (bounds.wrong ?? "") + nameAt(bounds.changeTo ?? ""));
  const start: World = {
    servers: Object.fromEntries([...names].map((name) => [name, {}])),
    isHeld: false,
    running: [bounds.members],
    remembered: {},
    delayed: [],
    hasChangeBegun: false,
    losses: 0,
  };
  const seen = new Set([keyOf(start)]);
  let level: (readonly [World, readonly string[]])[] = [[start, []]];
  while (level.length > 0) {
    const found = level.find(([world]) => isWanted(world, bounds));
    if (found !== undefined) return { states: seen.size, history: found[1] };
    level = level.flatMap(([world, history]) =>
      [...stepsOf(world, bounds)].flatMap(([description, next]) => {
        const key = keyOf(next);
        if (seen.has(key)) return [];
        seen.add(key);
        return [[next, [...history, description]] as const];
      }),
    );
  }
  return { states: seen.size, history: undefined };
}

function keyOf({ servers, remembered, slow, delayed, command, ...rest }: World): string {
  const textOf = (each?: StoredMembership): string =>
    each
      ? `${each.id}${each.isRetired ? "-" : "+"}${each.servers.join("")}:${each.initialMembers.join("")}`
      : "";
  const writes = (all: readonly Write[] = []) =>
    all.map((each) => each.server + textOf(each.membership) + +each.skipsQuarantine);
  return [
    Object.values(servers).map((each) => [
      textOf(each.membership),
      +!each.hasLock,
      +!each.isBarred,
      +!each.isYoung,
    ]),
    Object.values(remembered).map(textOf).sort(),
    JSON.stringify(slow),
    writes(delayed),
    ...PHASES.map((phase) => writes(command?.[phase])),
    Object.values(rest),
  ].join("|");
}

function* stepsOf(world: World, bounds: Bounds): Generator<Step> {
  for (const members of world.running) yield* promptSteps(world, bounds, members);
  if (bounds.hasSlowClient === true) yield* slowSteps(world, bounds);
  yield* secondMembershipSteps(world, bounds);
  yield* restores(world, bounds);
  yield* losses(world, bounds);
}

/** The server that an address leads to. */
function nameAt(address: string): string {
  return address.toUpperCase();
}

// Clients

export function membershipOf(members: string, { durable = "" }: Bounds): Membership {
  const servers = members.split("");
  const count = servers.filter((address) => durable.includes(nameAt(address))).length;
  const id = servers.length === 1 ? "single" : members;
  return { id, servers, durable: count, quorum: majority(servers.length), maxValidityMs: 1 };
}

function isOwn({ membership }: Server, expected: Membership): boolean {
  return membership !== undefined && !membership.isRetired && isSameMembership(membership, expected);
}

/** The servers that would grant the key to a client of this membership. */
export function votersOf({ servers }: World, membership: Membership): readonly string[] {
  return membership.servers.map(nameAt).filter((name) => {
    const server = servers[name] as Server;
    return isOwn(server, membership) && server.isBarred !== true && server.hasLock !== true;
  });
}

export function foundMembershipOf(
  world: World,
  bounds: Bounds,
  members: string,
  name: string,
): FoundMembership {
  const server = world.servers[name] as Server;
  const isDurable = bounds.durable?.includes(name) === true;
  if (server.membership === undefined)
    return { kind: "blank", incarnation: name, isDurable, isIntact: server.isYoung !== true };
  // A stored membership's initial members are among those of `remembered`, which `writesOf` adds.
  return isOwn(server, membershipOf(members, bounds))
    ? { kind: "own", membership: toStored(membershipOf(members, bounds)) }
    : { kind: "other" };
}

export function writesOf(
  world: World,
  bounds: Bounds,
  { members, remembers, previous }: Omit<SlowClient, "seen">,
  seen: readonly FoundMembership[],
  isInit = false,
): readonly Write[] | "read-again" {
  const knowsMembership = remembers || seen.some(({ kind }) => kind === "own");
  const remembered = knowsMembership ? world.remembered[members] : undefined;
  const writes = membershipsToWrite(seen, {
    membership: membershipOf(members, bounds),
    remembered,
    previous,
    isInit,
  });
  if (writes === "read-again") return writes;

  const isCurrent = (incarnation: string): boolean => incarnation.length === 1;
  return writes
    .filter(({ incarnation }) => isCurrent(incarnation))
    .map(({ incarnation, membership, skipsQuarantine }) => ({
      server: incarnation,
      membership: { ...membership, initialMembers: membership.initialMembers.filter(isCurrent) },
      skipsQuarantine,
    }));
}

function* promptSteps(world: World, bounds: Bounds, members: string): Generator<Step> {
  const { quorum, servers: addresses } = membershipOf(members, bounds);
  const servers = addresses.map(nameAt);
  for (const votes of world.isHeld ? [] : subsets(votersOf(world, membershipOf(members, bounds)))) {
    if (votes.length !== quorum) continue;
    const locked = votes.map((name) => [name, { ...world.servers[name], hasLock: true }] as const);
    const next = { ...world, isHeld: true, servers: { ...world.servers, ...Object.fromEntries(locked) } };
    yield [`${members} wins a lease on ${votes.join("")}`, next];
  }

  const isInit = bounds.hasLateInit === true;
  for (const replying of subsets(servers)) {
    const seen = servers.map((name) =>
      replying.includes(name) ? foundMembershipOf(world, bounds, members, name) : SILENT,
    );
    for (const remembers of memoriesOf(world, members)) {
      const writes = writesOf(world, bounds, { members, remembers, previous: seen }, seen, isInit);
      const who = `${remembers ? "a running" : "a new"} client of ${members}`;
      for (const write of writes === "read-again" ? [] : writes)
        yield [
          `${who} hears ${replying.join("")}, and sets up ${write.server}`,
          written(world, write, members),
        ];
    }
  }
}

const SILENT: FoundMembership = { kind: "silent" };

function memoriesOf({ remembered }: World, members: string): readonly boolean[] {
  return members in remembered ? [false, true] : [false];
}

function* slowSteps(world: World, bounds: Bounds): Generator<Step> {
  const { slow, delayed } = world;
  for (const write of delayed)
    yield [
      `the slow client's write reaches ${write.server}`,
      written(world, write, write.membership.servers.join("")),
    ];
  if (slow === undefined) {
    for (const members of world.running) {
      for (const remembers of memoriesOf(world, members)) {
        const next = { members, remembers, previous: [], seen: members.split("").map(() => null) };
        yield [`a slow client of ${members} starts`, { ...world, slow: next, delayed: [] }];
      }
    }
    return;
  }

  for (const [index, name] of slow.members.split("").entries()) {
    if (slow.seen[index] !== null) continue;
    for (const sighting of [foundMembershipOf(world, bounds, slow.members, name), SILENT]) {
      const seen = slow.seen.with(index, sighting);
      const description = `the slow client finds ${name} ${sighting.kind}`;
      const all = seen.filter((each) => each !== null);
      const writes = all.length < seen.length ? undefined : writesOf(world, bounds, slow, all);
      if (writes === undefined) yield [description, { ...world, slow: { ...slow, seen } }];
      else if (writes !== "read-again") yield [description, { ...world, slow: undefined, delayed: writes }];
      else {
        // Whether a server is intact only matters in the latest read.
        const previous = all.map((each) => ({ ...each, isIntact: false }));
        yield [description, { ...world, slow: { ...slow, previous, seen: seen.map(() => null) } }];
      }
    }
  }
}

// The second membership

function* secondMembershipSteps(world: World, bounds: Bounds): Generator<Step> {
  const { members, wrong, changeTo } = bounds;
  const isInUse = members.split("").every((name) => world.servers[name]?.membership !== undefined);
  if (wrong !== undefined && world.running.length === 1 && isInUse)
    yield [`${wrong} is deployed`, { ...world, running: [members, wrong] }];
  if (changeTo === undefined) return;

  const next = membershipOf(changeTo, bounds);
  for (const silent of subsets(Object.keys(world.servers))) {
    const isForgotten = ({ isRemoved, hasReplied }: ChangedServer): boolean =>
      bounds.copies !== undefined && isRemoved && !hasReplied;
    const servers = changedServers(world, bounds, silent).filter((each) => !isForgotten(each));
    const { kind } = changeVerdict(servers, next, { othersAreStopped: false });
    if (kind === "unchanged") {
      const description = `change-servers finds nothing to change without [${silent.join("")}]`;
      yield [description, { ...world, running: [members, changeTo] }];
    }
    if (kind !== "ready") continue;

    const writeTo = ({ address }: ChangedServer, membership: StoredMembership): Write => ({
      server: nameAt(address),
      membership,
      skipsQuarantine: false,
    });
    const reached = servers.filter(({ hasReplied }) => hasReplied);
    const command = {
      retires: reached.map((each) => writeTo(each, retired(each, servers, next))),
      forwards: reached
        .filter(({ isRemoved }) => isRemoved)
        .map((each) => writeTo(each, forwarding(each, servers, next))),
      installs: reached.filter(({ isRemoved }) => !isRemoved).map((each) => writeTo(each, toStored(next))),
    };
    yield [`change-servers starts without [${silent.join("")}]`, { ...world, command, hasChangeBegun: true }];
  }

  const { command: unfinished } = world;
  const phase = PHASES.find((each) => unfinished?.[each].length !== 0);
  if (unfinished === undefined || phase === undefined) return;
  for (const write of unfinished[phase]) {
    const command = { ...unfinished, [phase]: unfinished[phase].filter((each) => each !== write) };
    const after =
      phase === "installs"
        ? { ...written(world, write, changeTo), running: [members, changeTo] }
        : written(world, write);
    yield [`change-servers ${phase} ${write.server}`, { ...after, command }];
  }
}

export function changedServers(
  world: World,
  bounds: Bounds,
  silent: readonly string[],
): readonly ChangedServer[] {
  const { changeTo = "", isRenaming = false } = bounds;
  const found = Object.entries(world.servers).map(([name, { membership }]) => {
    const address = changeTo.split("").find((each) => nameAt(each) === name);
    return {
      address: address ?? name,
      isRemoved: address === undefined,
      hasReplied: !silent.includes(name),
      membership: silent.includes(name) ? undefined : membership,
      hasSameDurability: true,
    };
  });
  return resolveChange(found, membershipOf(changeTo, bounds), { isRenaming });
}

// Servers

/** The backup predates the lease. */
function* restores(world: World, { copies = {} }: Bounds): Generator<Step> {
  for (const [name, original] of world.hasChangeBegun ? [] : Object.entries(copies)) {
    const { membership } = world.servers[original] as Server;
    yield [`${name} is loaded from a backup of ${original}`, reborn(world, name, { membership })];
  }
}

function* losses(world: World, bounds: Bounds): Generator<Step> {
  for (const [name, { membership }] of Object.entries(world.servers)) {
    const counts = (world.hasChangeBegun || world.running.length > 1) && bounds.members.includes(name);
    if (bounds.durable?.includes(name) === true || (counts && world.losses >= (bounds.losses ?? 0))) continue;
    const before = { ...world, losses: world.losses + Number(counts) };
    yield [`${name} restarts empty`, reborn(before, name, { isYoung: world.isHeld })];
    if (membership?.isRetired === false)
      yield [
        `${name} restarts from a snapshot`,
        reborn(before, name, { membership, isBarred: world.isHeld }),
      ];
  }
}

/** `members` is only given for a membership that isn't retired. */
function written(
  world: World,
  { server: name, membership, skipsQuarantine }: Write,
  members?: string,
): World {
  const isBarred = world.isHeld && !skipsQuarantine && !membership.isRetired;
  const initialMembers = [
    ...new Set([...membership.initialMembers, ...(world.remembered[members ?? ""]?.initialMembers ?? [])]),
  ].sort();
  const remembered =
    members === undefined
      ? world.remembered
      : { ...world.remembered, [members]: { ...membership, initialMembers } };
  const hasLock = world.servers[name]?.hasLock === true;
  return reborn({ ...world, remembered }, name, {
    membership: { ...membership, initialMembers: [] },
    isBarred,
    hasLock,
  });
}

/** Gives a server a new incarnation. */
function reborn(world: World, name: string, server: Server): World {
  const { slow, command } = world;
  const forget = (membership: StoredMembership): StoredMembership => ({
    ...membership,
    initialMembers: membership.initialMembers.filter((each) => each !== name),
  });
  const isCurrent = (each: FoundMembership | null): boolean =>
    each?.kind === "blank" && each.incarnation === name;
  const index = slow?.members.indexOf(name) ?? -1;
  const isInBoth = [slow?.previous[index] ?? null, slow?.seen[index] ?? null].every(isCurrent);
  const renamed = <T extends FoundMembership | null>(each: T, read: string): T =>
    isCurrent(each) ? { ...each, incarnation: `${name} in ${isInBoth ? "both reads" : read}` } : each;
  const isFailed = Object.values(command ?? {})
    .flat()
    .some((each) => each.server === name);

  return {
    ...world,
    servers: { ...world.servers, [name]: server },
    remembered: Object.fromEntries(
      Object.entries(world.remembered).map(([members, membership]) => [members, forget(membership)]),
    ),
    slow: slow && {
      ...slow,
      previous: slow.previous.map((each) => renamed(each, "an earlier read")),
      seen: slow.seen.map((each) =>
        renamed(each, slow.previous.length === 0 ? "the first read" : "a later read"),
      ),
    },
    delayed: world.delayed.flatMap((each) =>
      each.server === name ? [] : [{ ...each, membership: forget(each.membership) }],
    ),
    command: isFailed ? undefined : command,
  };
}

function subsets<T>(items: readonly T[]): readonly (readonly T[])[] {
  return items.reduce<readonly (readonly T[])[]>(
    (all, item) => [...all, ...all.map((each) => [...each, item])],
    [[]],
  );
}
