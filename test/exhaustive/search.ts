/**
 * A breadth-first search through every history of a small world, so the first history that it finds is a
 * shortest one.
 */
import {
  isFounder,
  newClient,
  newServer,
  storedOn,
  Turn,
  type Client,
  type List,
  type Replies,
  type Server,
  type World,
} from "./world.js";

export interface Bounds {
  /** Such as "ABC". */
  readonly servers: string;
  /** The endpoint lists of the clients P and Q. */
  readonly lists: readonly [List, List];
  /**
   * "cron": Q is a new process for every acquire, so only P has a past. That makes the world small enough to
   * visit all of its states. "service": both clients keep running.
   */
  readonly q: "cron" | "service";
  /** How many times a server may restart empty, in total. */
  readonly restarts: number;
  /** How many times two servers may swap addresses. Default 0. */
  readonly swaps?: number;
  /** How many bootstraps may be interrupted. Default 0. */
  readonly interruptions?: number;
  /**
   * Restarts show in the uptime, but holders may miss the pause, spares restart too, and any swap is allowed.
   */
  readonly isHostile?: boolean;
  /**
   * A quorum is enough for a lock. The majority of the list would hide bugs in the rules that protect other
   * lists.
   */
  readonly ignoresList?: boolean;
  /** The longest history. Default: any length, so that the search visits all states. */
  readonly steps?: number;
}

export interface Result {
  readonly states: number;
  /** A shortest history that ends in a state that was looked for; undefined if there is none. */
  readonly history: readonly string[] | undefined;
}

interface Visit {
  readonly world: World;
  readonly step?: string;
  readonly previous?: Visit;
}

type Step = readonly [description: string, next: World];

export function search(bounds: Bounds, isLookedFor: (world: World) => boolean): Result {
  const [p, q] = bounds.lists;
  const servers = bounds.servers.split("").map((name) => newServer(name));
  const { isHostile = false, ignoresList = false } = bounds;
  const start = {
    isHostile,
    ignoresList,
    swaps: 0,
    interruptions: 0,
    servers,
    clients: [newClient("P", p), newClient("Q", q)],
  };

  const seen = new Set([keyOf(start)]);
  let frontier: readonly Visit[] = [{ world: start }];
  for (let length = 0; length < (bounds.steps ?? Infinity) && frontier.length > 0; length++) {
    const next: Visit[] = [];
    for (const previous of frontier) {
      for (const [step, world] of stepsFrom(previous.world, bounds)) {
        const key = keyOf(world);
        if (seen.has(key)) continue;
        seen.add(key);

        if (!isHostile && world.servers.some(isImpostor)) continue;

        const visit = { world, step, previous };
        if (isLookedFor(world)) return { states: seen.size, history: historyOf(visit) };
        // What follows a split brain proves nothing.
        if (!world.clients.every(({ holdsLock }) => holdsLock)) next.push(visit);
      }
    }
    frontier = next;
  }
  return { states: seen.size, history: undefined };
}

function* stepsFrom(world: World, bounds: Bounds): Generator<Step> {
  for (const client of world.clients) {
    for (const [step, next] of stepsOf(client, world))
      yield [step, bounds.q === "cron" ? withNewQ(next) : next];
  }

  for (const list of subsetsOf(bounds.servers)) {
    yield [
      `a process with ${list} locks another key`,
      new Turn(world, newClient("passing", list)).connect().world,
    ];
  }

  if (world.swaps < (bounds.swaps ?? 0)) yield* swapsIn(world);
  if (world.interruptions < (bounds.interruptions ?? 0)) yield* interruptedBootstrapsIn(world, bounds);

  if (world.servers.some(({ isPausing }) => isPausing)) yield ["the pause ends", afterPause(world)];
  if (world.servers.some(({ isQuarantined }) => isQuarantined))
    yield ["the quarantine ends", afterQuarantine(world)];

  const restarts = world.servers.reduce((sum, server) => sum + server.restarts, 0);
  if (restarts === bounds.restarts) return;
  for (const [index, { name, membership, restarts: own }] of world.servers.entries()) {
    if (membership === undefined && !world.isHostile) continue;
    yield [
      `${name} restarts empty`,
      { ...world, servers: world.servers.with(index, newServer(name, own + 1)) },
    ];
  }
}

/**
 * Assumption A6 excludes that a server loses its address and its data at once, so holders notice a swap
 * before the next restart. A client that finds its members' addresses empty starts over, so nothing is
 * promised to it until it rejoins.
 */
function* swapsIn(world: World): Generator<Step> {
  if (!world.isHostile && world.servers.some(({ isPausing }) => isPausing)) return;
  const clients = world.clients.map((client) => ({ ...client, joined: undefined }));
  for (const [i, one] of world.servers.entries()) {
    for (const [j, other] of world.servers.slice(0, i).entries()) {
      const servers = world.servers.with(i, other).with(j, one);
      if (!world.isHostile && areRivals(one, other) && clients.some(({ known }) => known.view.isPinned))
        continue;
      yield [
        `${other.name} and ${one.name} swap addresses`,
        afterHeartbeats({ ...world, servers, clients, swaps: world.swaps + 1 }),
      ];
    }
  }
}

/** A pinned client would take the swap for the loss of its member to the other deployment (assumption A6). */
function areRivals(one: Server, other: Server): boolean {
  const [ours, theirs] = [storedOn(one), storedOn(other)];
  return ours !== undefined && theirs !== undefined && ours.deploymentId !== theirs.deploymentId;
}

function* interruptedBootstrapsIn(world: World, bounds: Bounds): Generator<Step> {
  for (const list of subsetsOf(bounds.servers)) {
    for (const reached of subsetsOf(list).slice(0, -1)) {
      const positions = reached.split("").map((address) => list.indexOf(address));
      const next = new Turn(world, newClient("passing", list)).interruptBootstrap(positions).world;
      if (next.servers.every((server, i) => server === world.servers[i])) continue;
      yield [
        `a process with ${list} only bootstraps ${reached}`,
        { ...next, interruptions: world.interruptions + 1 },
      ];
    }
  }
}

function* stepsOf(client: Client, world: World): Generator<Step> {
  const { name, list } = client;
  if (client.holdsLock) {
    yield [`${name} releases`, new Turn(world, client).release().world];
    yield [`${name} sends a heartbeat`, new Turn(world, client).heartbeat().world];
    return;
  }

  for (const replies of repliesOf(list.length)) {
    const from = replies.map((position) => list[position]).join(", ");
    yield [`${name} acquires, with replies from ${from}`, new Turn(world, client, replies).acquire().world];
  }
  const clients = world.clients.map((each) => (each === client ? newClient(name, list) : each));
  yield [`${name} is restarted`, { ...world, clients }];
}

/** Assumption A6 excludes that another server takes over the address of a member, and is mistaken for it. */
function isImpostor(server: Server): boolean {
  const stored = storedOn(server);
  return stored !== undefined && !isFounder(server, stored);
}

function withNewQ(world: World): World {
  const clients = world.clients.map((each) =>
    each.name === "Q" && !each.holdsLock ? newClient("Q", each.list) : each,
  );
  return { ...world, clients };
}

function afterHeartbeats(world: World): World {
  return world.isHostile ? world : withEachHolder(world, (turn) => turn.heartbeat());
}

function afterPause(world: World): World {
  const afterHeartbeat = afterHeartbeats(world);
  return {
    ...afterHeartbeat,
    servers: afterHeartbeat.servers.map((server) => ({ ...server, isPausing: false })),
  };
}

function afterQuarantine(world: World): World {
  const extended = withEachHolder(afterPause(world), (turn) => turn.extend());
  return { ...extended, servers: extended.servers.map((server) => ({ ...server, isQuarantined: false })) };
}

function withEachHolder(world: World, act: (turn: Turn) => Turn): World {
  const holders = world.clients.filter(({ holdsLock }) => holdsLock);
  return holders.reduce((latest, holder) => act(new Turn(latest, holder)).world, world);
}

/** Every order of replies from every non-empty subset of the endpoints. */
function* repliesOf(endpoints: number, first: Replies = []): Generator<Replies> {
  for (let position = 0; position < endpoints; position++) {
    if (first.includes(position)) continue;
    yield [...first, position];
    yield* repliesOf(endpoints, [...first, position]);
  }
}

function subsetsOf(servers: string): readonly List[] {
  const all = servers
    .split("")
    .reduce((lists, name) => [...lists, ...lists.map((list) => list + name)], [""]);
  return all.slice(1);
}

function keyOf({ swaps, interruptions, servers, clients }: World): string {
  let key = `${swaps}${interruptions}`;
  for (const { name, membership, restarts, isPausing, isQuarantined, lockedBy } of servers) {
    key += `${name}${membership ?? ""} ${restarts}${Number(isPausing)}${Number(isQuarantined)}${lockedBy ?? ""};`;
  }
  for (const { known, holdsLock, joined } of clients) {
    key += `${known.id} ${Number(holdsLock)}${joined ?? ""};`;
  }
  return key;
}

function historyOf({ step, previous }: Visit): readonly string[] {
  return step === undefined || previous === undefined ? [] : [...historyOf(previous), step];
}
