/**
 * A random world with volatile servers and the default settings, in which servers restart under a holder that
 * can do nothing about it. Its incidents need more steps in the right order than the main simulation's faults
 * ever take, so the seed only decides their timing and the roles of the servers. No overlap is excused here.
 */
import { createLocker } from "../../src/core/api/create-locker.js";
import type { Locker } from "../../src/core/api/locker.js";
import type { Lease } from "../../src/index.js";
import type { RestartGuard } from "../../src/core/store/backend.js";
import {
  createVirtualTime,
  faulty,
  type FaultyBackend,
  type VirtualProcess,
  type VirtualTime,
} from "../../src/testing/index.js";
import { VolatileServer } from "./volatile-server.js";

const KEY = "invoice";
/** The longest lease, by default. */
const TTL_MS = 30_000;
/** Longer than a quarantine and a bootstrap pause. */
const RECOVERY_MS = 36_000;
/** Longer than a bootstrap pause. */
const PAUSE_MS = 3_000;

export const INCIDENTS = {
  async "all servers restart under a frozen or partitioned holder"(world) {
    const servers = await world.deploy(world.pick([1, 3, 3, 5]));
    await world.silence(await world.hold(servers));

    for (const server of servers) {
      server.restart();
      await world.time.advance(world.upTo(1_000));
    }
    await world.contend(servers, RECOVERY_MS);
  },

  async "one server restarts, and the others are flushed"(world) {
    const servers = await world.deploy(3);
    await world.silence(await world.hold(servers));

    const restarted = world.pick(servers);
    for (const server of servers) server.restart({ isNoticeable: server === restarted });
    await world.contend(servers, RECOVERY_MS);
  },

  async "all servers restart on an idle day"(world) {
    const servers = await world.deploy(world.pick([1, 3]));
    for (const server of servers) server.restart();
    await world.time.advance(RECOVERY_MS + world.upTo(RECOVERY_MS));
    await world.contend(servers, PAUSE_MS);
  },

  async "all servers restart, and one dies during the wait"(world) {
    const servers = await world.deploy(3);
    for (const server of servers) server.restart();

    const waiter = world.newHost(servers);
    void world.time.sleep(PAUSE_MS + world.upTo(25_000)).then(() => world.pick(waiter.links).kill());
    await world.contend(waiter, RECOVERY_MS);
  },

  async "a bootstrap misses one server, which dies during the wait"(world) {
    const [a, b, c] = (await world.deploy(3)) as Three;
    for (const server of [a, b, c]) server.restart();

    c.failBootstrapOnce();
    const waiter = world.newHost([a, b, c]);
    void world.time.sleep(2 * PAUSE_MS + world.upTo(20_000)).then(() => waiter.links[2]?.kill());
    await world.contend(waiter, RECOVERY_MS);
  },

  async "the members restart beside listed spares"(world) {
    const { listed } = await restartBesideSpares(world);
    await world.contend(listed, RECOVERY_MS);
  },

  async "the members restart while new spares are still quarantined"(world) {
    const { listed } = await restartBesideSpares(world, { listedForMs: 5_000 + world.upTo(20_000) });
    await world.contend(listed, RECOVERY_MS);
  },

  async "a bootstrap misses the spares, and another client repairs them"(world) {
    const { listed, spares } = await restartBesideSpares(world);
    for (const spare of spares) spare.failBootstrapOnce();
    await world.nudge(world.newHost(listed), 1);
    await world.contend(listed, RECOVERY_MS);
  },

  async "the only member keeps crashing beside spares, and its holder comes back in between"(world) {
    // The holder lists five servers, and its rival three, so their majorities need not overlap.
    const listed = await deployWithSpares(world, { size: 1, spares: 4 });
    const host = await world.joinedHost(listed);
    for (const link of host.links.slice(1, 3)) link.kill();
    const holder = await world.hold(listed, { host });
    for (const link of holder.links) link.kill();
    listed[0]?.restart();
    const rival = world.newHost(listed.slice(0, 3));
    await world.nudge(rival, 1);

    listed[0]?.restart();
    for (const link of holder.links) link.revive();
    await world.time.advance(2_000);
    for (const link of holder.links.slice(1, 3)) link.kill();
    await world.time.advance(10_000 + world.upTo(5_000));
    // Whether the holder keeps its lease doesn't matter, as long as nobody else gets it too.
    await world.until(holder.lease.extend().catch(() => undefined));
    await world.silence(holder);

    rival.links[0]?.kill();
    await world.contend(rival, RECOVERY_MS);
  },

  async "the only member restarts beside a spare that was tried alone"(world) {
    const listed = await deployWithSpares(world, { size: 1, spares: 1 });
    const holder = await world.hold(listed, { host: await world.joinedHost(listed) });
    await world.nudge(world.newHost(listed.slice(1)), 1);

    await world.silence(holder);
    listed[0]?.restart();
    await world.contend(listed, RECOVERY_MS);
  },

  async "an operator forces the spares to go on, while a holder with the same list reaches the member"(
    world,
  ) {
    const listed = await deployWithSpares(world, { size: 1, spares: 2 });
    const holder = await world.hold(listed);
    for (const link of holder.links.slice(1)) link.kill();

    const rival = world.newHost(listed);
    rival.links[0]?.kill();
    await world.until(rival.locker.admin.bootstrap({ force: true }));
    await world.time.advance(10_000 + world.upTo(10_000));
    // The extension must fail, or the lease would outlast the quarantine of the spares.
    await world.until(holder.lease.extend().catch(() => undefined));
    await world.contend(rival, RECOVERY_MS);
  },

  async "a client asks the only member, while a forced deployment with the same list has the spares"(world) {
    const listed = await deployWithSpares(world, { size: 1, spares: 2 });
    const [first, forced] = [await world.joinedHost(listed), world.newHost(listed)];
    for (const link of [forced.links[0], ...first.links.slice(1)]) link?.kill();
    await world.until(forced.locker.admin.bootstrap({ force: true }));

    await world.hold(listed, { host: forced });
    // This call must fail. If it gets the lock, `hold` reports two holders.
    await world.hold(listed, { host: first }).catch(() => undefined);
  },

  async "a spare restarts from a snapshot with a released lock"(world) {
    const listed = await deployWithSpares(world, { size: 3, spares: 2 });
    const spare = world.pick(listed.slice(3));
    const holder = await world.hold(listed);
    const snapshot = await spare.snapshot();
    await world.until(holder.lease.release());
    await world.time.advance(100 + world.upTo(5_000));

    await spare.restartFrom(snapshot);
    await world.contend(holder, 1_000);
  },

  async "a hook runs init after the members have restarted beside listed spares"(world) {
    const { listed } = await restartBesideSpares(world);
    await world.init(listed);
    await world.nudge(world.newHost(listed), 1);
    await world.init(listed);
    await world.contend(listed, RECOVERY_MS);
  },

  async "a hook runs init after a majority has restarted"(world) {
    const [a, b, c] = (await world.deploy(3)) as Three;
    await world.silence(await world.hold([a, b, c]));
    for (const server of [a, b]) server.restart();
    await world.nudge(world.newHost([a, b, c]), world.pick([0, 1_000]));

    await world.init([a, b, c], { force: world.pick([false, true]) });
    await world.contend([a, b, c], RECOVERY_MS);
  },

  "a hook runs init after all servers have restarted under a healthy holder": (world) =>
    initUnderHealthyHolder(world, "auto"),

  "a strict hook runs init under a healthy holder": (world) => initUnderHealthyHolder(world, "strict"),

  async "an operator forces the last server to go on alone"(world) {
    const [a, b, c] = (await world.deploy(3)) as Three;
    await world.silence(await world.hold([a, b, c], { without: a }));
    await world.init([a], { force: true });
    await world.contend([a], RECOVERY_MS);
  },

  async "an operator forces the spares to go on without the members"(world) {
    const { spares } = await restartBesideSpares(world);
    await world.init(spares, { force: true });
    await world.contend(spares, RECOVERY_MS);
  },

  async "a forced membership misses the spares, and a client repairs them"(world) {
    const { listed, spares } = await restartBesideSpares(world);
    for (const spare of spares) spare.failBootstrapOnce();
    // The command fails, since it has reached too few servers.
    await world.init(listed, { force: true }).catch(() => undefined);
    await world.contend(listed, RECOVERY_MS);
  },

  async "a server is replaced while the old one still serves its connections"(world) {
    const [a, b, c] = (await world.deploy(3)) as Three;
    const replaced = [world.newServer(a.backend.name), b, c];
    await world.nudge(world.newHost(replaced), 3_000 + world.upTo(5_000));

    await world.silence(await world.hold([a, b, c], { without: c, ttlMs: 10_000 }));
    await world.contend(replaced, RECOVERY_MS);
  },

  async "a quarantined server evicts a lock, and another restarts"(world) {
    const [a, b, c] = (await world.deploy(3)) as Three;
    const holder = await world.hold([a, b, c], { without: c });
    b.evict();
    await world.time.advance(6_000 + world.upTo(3_000));
    await world.until(holder.lease.extend());
    await world.silence(holder);

    b.evict(KEY);
    a.restart();
    await world.contend([a, b, c], 2 * RECOVERY_MS);
  },

  async "a restarted server first gets the membership of retired ones"(world) {
    const { forgotten, members } = await restartAmongRetired(world);
    await world.nudge(forgotten, 4_000 + world.upTo(4_000));
    await world.contend(members, RECOVERY_MS);
  },

  async "one server restarts from a snapshot with a released lock"(world) {
    const servers = await world.deploy(3);
    const restarted = world.pick(servers);
    const { lease } = await world.hold(servers);
    const snapshot = await restarted.snapshot();
    await world.until(lease.release());
    await world.time.advance(100 + world.upTo(5_000));

    await restarted.restartFrom(snapshot);
    await world.contend(servers, 1_000);
  },

  async "a reclaimed server restarts from a snapshot with a stale client's lock"(world) {
    const { members, taken } = await loseToStaleClient(world);
    await world.nudge(world.newHost(members), 1_000);

    await taken.restartFrom(await taken.snapshot());
    await world.contend(members, RECOVERY_MS);
  },

  async "an operator quarantines a server with a stale client's lock"(world) {
    const { members, taken } = await loseToStaleClient(world);
    await world.until(world.newHost(members).locker.admin.quarantine(taken.backend.name));
    await world.contend(members, RECOVERY_MS);
  },
} satisfies Readonly<Record<string, (world: World) => Promise<void>>>;

export type Incident = keyof typeof INCIDENTS;
type Three = readonly [VolatileServer, VolatileServer, VolatileServer];

/** Resolves to what went wrong in one incident. */
export async function runRestartWorld(incident: Incident, seed: number): Promise<readonly string[]> {
  const world = new World(seed);
  await INCIDENTS[incident](world);
  return [...world.wrong];
}

/** Resolves to the members, followed by spares that a client has listed for some time. */
async function deployWithSpares(
  world: World,
  { size, spares, listedForMs = RECOVERY_MS }: { size: number; spares: number; listedForMs?: number },
): Promise<readonly VolatileServer[]> {
  const listed = [...(await world.deploy(size)), ...Array.from({ length: spares }, () => world.newServer())];
  await world.nudge(world.newHost(listed), 1);
  await world.time.advance(listedForMs);
  return listed;
}

/**
 * During a rollout, new clients list more spares than members. The holder doesn't list them yet, so they lack
 * its lock.
 */
async function restartBesideSpares(world: World, { listedForMs = RECOVERY_MS } = {}) {
  const size = world.pick([1, 1, 2]);
  const listed = await deployWithSpares(world, { size, spares: size + 1, listedForMs });
  const members = listed.slice(0, size);

  const holder = await world.hold(members);
  for (const link of holder.links) link.kill();
  for (const member of members) member.restart();
  return { listed, spares: listed.slice(size) };
}

async function initUnderHealthyHolder(world: World, restartGuard: RestartGuard): Promise<void> {
  const servers = await world.deploy(world.pick([1, 3]));
  await world.hold(servers);
  for (const server of servers) server.restart();

  await world.init(servers, { restartGuard });
  await world.contend(servers, RECOVERY_MS);
}

/**
 * A, B and C have become A, D and E. A restarts under a lock that is on A and D, and a process still lists A,
 * B and C.
 */
async function restartAmongRetired(world: World): Promise<{ forgotten: Host; members: Three }> {
  const [a, b, c] = (await world.deploy(3)) as Three;
  const [d, e] = [world.newServer(), world.newServer()];
  const forgotten = world.newHost([a, b, c]);
  await world.nudge(forgotten, 1_000);
  forgotten.links[0]?.kill();

  for (const members of [
    [a, b, d],
    [a, d, e],
  ]) {
    await world.until(world.newHost(members).locker.admin.changeServers({ othersAreStopped: true }));
  }
  // The forgotten process gives B the first membership back, which C still stores.
  b.restart();
  await world.nudge(forgotten, 1_000);
  await world.time.advance(RECOVERY_MS);

  await world.silence(await world.hold([a, d, e], { without: e }));
  a.restart();
  forgotten.links[0]?.revive();
  return { forgotten, members: [a, d, e] };
}

/**
 * One member restarts while the deployment is idle. A client that lists only that server takes the lock
 * there.
 */
async function loseToStaleClient(
  world: World,
): Promise<{ members: readonly VolatileServer[]; taken: VolatileServer }> {
  const members = await world.deploy(3);
  const taken = world.pick(members);
  taken.restart();
  await world.silence(await world.hold([taken]));
  return { members, taken };
}

interface Host {
  readonly locker: Locker;
  readonly system: VirtualProcess;
  readonly links: readonly FaultyBackend[];
}

interface Holder extends Host {
  readonly lease: Lease;
}

interface HoldOptions {
  readonly host?: Host;
  readonly without?: VolatileServer;
  readonly ttlMs?: number;
}

class World {
  readonly time: VirtualTime;
  readonly wrong = new Set<string>();
  #servers = 0;
  #latest: Lease | undefined;

  constructor(seed: number) {
    this.time = createVirtualTime({ seed, drain: () => new Promise((done) => setImmediate(done)) });
  }

  /** Servers that have been in use for a while. */
  async deploy(count: number): Promise<readonly VolatileServer[]> {
    const servers = Array.from({ length: count }, () => this.newServer());
    await this.init(servers);
    await this.time.advance(RECOVERY_MS);
    return servers;
  }

  /** By default, a new host takes the lock for as long as a lease can last. */
  async hold(
    servers: readonly VolatileServer[],
    { host = this.newHost(servers), without, ttlMs = TTL_MS }: HoldOptions = {},
  ): Promise<Holder> {
    if (without !== undefined) host.links[servers.indexOf(without)]?.kill();

    const lease = await this.until(host.locker.acquire(KEY, { ttlMs }));
    this.#judge(lease);
    await this.time.advance(100);
    return { ...host, lease };
  }

  /** For the rest of its lease, the holder sends no heartbeat and no extension. */
  async silence({ system, links }: Host): Promise<void> {
    if (this.pick(["frozen", "partitioned"]) === "frozen") system.stall(TTL_MS);
    else for (const link of links) link.kill();
    await this.time.advance(50 + this.upTo(1_000));
  }

  /** A host asks for the lock with the default wait. It must get it within `limitMs`, and keep it. */
  async contend(who: Host | readonly VolatileServer[], limitMs: number): Promise<void> {
    const { locker } = "locker" in who ? who : this.newHost(who);
    const askedAtMs = this.time.trueMs();
    const lease = await this.until(locker.acquire(KEY).catch(() => locker.acquire(KEY)));
    this.#judge(lease);
    if (this.time.trueMs() - askedAtMs > limitMs) this.wrong.add("locking paused for too long");

    await this.time.advance(1_000);
    if (lease.signal.aborted) this.wrong.add("a good lease was lost");
  }

  /** The host keeps trying another key, which makes it repair servers. */
  async nudge({ locker }: Host, forMs: number): Promise<void> {
    const untilMs = this.time.trueMs() + forMs;
    while (this.time.trueMs() < untilMs) {
      // Whether it gets that key doesn't matter.
      await this.until(locker.tryWithLock("report", () => undefined).catch(() => undefined));
      await this.time.advance(300 + this.upTo(400));
    }
  }

  async init(
    servers: readonly VolatileServer[],
    { force, restartGuard }: { readonly force?: boolean; readonly restartGuard?: RestartGuard } = {},
  ): Promise<void> {
    const { locker } = this.newHost(servers, restartGuard);
    await this.until(locker.admin.bootstrap({ force }).then(() => locker.close()));
  }

  newServer(name = `s${++this.#servers}`): VolatileServer {
    return new VolatileServer(name, this.time);
  }

  newHost(servers: readonly VolatileServer[], restartGuard?: RestartGuard): Host {
    const system = this.time.process();
    const { sleep, random } = this.time;
    const links = servers.map(({ backend }) => faulty(backend, { sleep, random, receive: system.awake }));
    for (const link of links) link.setDelay({ toMs: [0.5, 1], backMs: [0.5, 1] });

    const locker = createLocker({ backends: links, system, restartGuard });
    locker.on("warning", ({ code, message }) => {
      if (code === "INTERNAL_ERROR" || code === "SECOND_HOLDER") this.wrong.add(message);
    });
    return { locker, system, links };
  }

  /** A host that has heard from all of its servers. */
  async joinedHost(servers: readonly VolatileServer[]): Promise<Host> {
    const host = this.newHost(servers);
    await this.nudge(host, 1);
    return host;
  }

  upTo(limit: number): number {
    return this.time.random() * limit;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.upTo(choices.length))] as T;
  }

  until<T>(promise: Promise<T>): Promise<T> {
    return this.time.until(promise, { limitMs: 300_000 });
  }

  #judge(lease: Lease): void {
    const previous = this.#latest;
    if (previous !== undefined && previous.remainingMs > 0) this.wrong.add("the lock has two holders");
    if (previous !== undefined && previous.token >= lease.token) this.wrong.add("the token went back");
    this.#latest = lease;
  }
}
