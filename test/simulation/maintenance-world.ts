/**
 * A random world with one replicated SQL server and the default settings. Hosts compete for a lock and do
 * periodic work under another, while the server is restarted, switched over and restored. Unlike the main
 * simulation, it has writes that are visible before they are durable, and it judges what an incident costs as
 * well as whether it is safe.
 */
import { createLocker } from "../../src/core/api/create-locker.js";
import type { Locker } from "../../src/core/api/locker.js";
import type { Lease } from "../../src/index.js";
import { createVirtualTime, faulty, type VirtualTime } from "../../src/testing/index.js";
import { ReplicatedServer } from "./replicated-server.js";

const PERIOD_MS = 30_000;
/** Longer than a quarantine, and than a lock whose release was lost. */
const RECOVERY_MS = 40_000;
/** How long locking may stay paused after an outage that has lost no data. */
const MAX_EXTRA_PAUSE_MS = 3_000;

const INCIDENTS: Readonly<Record<string, (world: World) => Promise<void>>> = {
  "a restart of 20 s": (world) => world.routinely(() => world.outage(20_000)),

  "a lossless switchover": (world) =>
    world.routinely(async () => {
      await world.outage(world.upTo(12_000));
      await world.server.promoteStandby();
    }),

  "a restart of the load balancer": (world) =>
    world.routinely(async () => {
      world.server.misrouted = 0.5;
      await world.time.advance(3_000);
      world.server.misrouted = 0;
    }),

  async "a failover after the standby has stalled"(world) {
    const holder = world.newHost();
    // A request is only sent again if its connection has worked before.
    await world.tryToLock("earlier", holder);
    world.server.stallStandby();
    await world.tryToLock("stalled", holder);
    await world.time.advance(world.upTo(5_000));
    await world.server.promoteStandby();

    await world.tryToLock("stalled");
  },

  async "a failover that loses data"(world) {
    await world.loseData();
    await world.tryToLock("lost");
  },

  async "a lossless switchover just after a data loss"(world) {
    await world.loseData();
    if (world.upTo(1) < 0.5) await world.tryToLock("lost");
    await world.server.promoteStandby();
    await world.tryToLock("lost");
  },
};

/** Resolves to the violations of a world, which has every incident once, in random order. */
export async function runMaintenanceWorld(seed: number): Promise<readonly string[]> {
  const world = new World(seed);
  const names = Object.keys(INCIDENTS);
  await world.start();

  while (names.length > 0) {
    const [name = ""] = names.splice(Math.floor(world.upTo(names.length)), 1);
    await world.time.advance(world.upTo(PERIOD_MS));
    await INCIDENTS[name]?.(world);
    await world.recover();
    if (world.wrong.size > 0) return [...world.wrong].map((what) => `${name}: ${what}`);
  }
  return [];
}

class World {
  readonly time: VirtualTime;
  readonly server: ReplicatedServer;
  readonly wrong = new Set<string>();
  /** The latest lease on each key. */
  readonly #leases = new Map<string, Lease>();
  /** The hosts of the current incident. */
  readonly #visitors: Locker[] = [];
  #failedPeriodicCalls = 0;

  constructor(seed: number) {
    this.time = createVirtualTime({ seed, drain: () => new Promise((done) => setImmediate(done)) });
    this.server = new ReplicatedServer(this.time);
  }

  async start(): Promise<void> {
    for (const host of [this.#connect(), this.#connect()]) {
      void this.#compete(host);
      void this.#workPeriodically(host);
    }
    await this.time.advance(RECOVERY_MS);
  }

  /** Maintenance that may cost no lease, no waiting call, and hardly any time beyond its own outage. */
  async routinely(maintain: () => Promise<void>): Promise<void> {
    const holder = this.newHost();
    const lease = await this.until(holder.acquire("long job"));
    await this.time.advance(this.upTo(10_000));
    const failedBefore = this.#failedPeriodicCalls;

    await maintain();

    const lock = holder.acquire("free", { waitMs: MAX_EXTRA_PAUSE_MS });
    await this.until(lock).catch(() => this.wrong.add("locking stayed paused"));
    await this.time.advance(PERIOD_MS);
    if (lease.signal.aborted) this.wrong.add("a lease was lost");
    if (this.#failedPeriodicCalls > failedBefore) this.wrong.add("a waiting call failed");
  }

  async outage(ms: number): Promise<void> {
    this.server.down(ms);
    await this.time.advance(ms);
  }

  /** Loses a lock that is in use. */
  async loseData(): Promise<void> {
    const backup = this.server.backUp();
    await this.tryToLock("lost");
    await this.time.advance(this.upTo(PERIOD_MS));
    await this.server.goBackTo(backup);
  }

  async recover(): Promise<void> {
    await this.until(Promise.all(this.#visitors.splice(0).map((host) => host.close())));
    await this.time.advance(RECOVERY_MS + PERIOD_MS);
  }

  /** The host takes the key if it can, and keeps it for the rest of the incident. */
  async tryToLock(key: string, host = this.newHost()): Promise<void> {
    await this.until(this.#lock(host, key));
  }

  newHost(): Locker {
    const host = this.#connect();
    this.#visitors.push(host);
    return host;
  }

  upTo(limit: number): number {
    return this.time.random() * limit;
  }

  until<T>(promise: Promise<T>): Promise<T> {
    return this.time.until(promise, { limitMs: 120_000 });
  }

  #connect(): Locker {
    const system = this.time.process();
    const { sleep, random } = this.time;
    const link = faulty(this.server.backend(), { sleep, random, receive: system.awake });
    link.setDelay({ toMs: [1, 10], backMs: [1, 10] });
    const locker = createLocker({ backends: [link], system });
    locker.on("warning", ({ message }) => {
      if (message.includes("internal error")) this.wrong.add(message);
    });
    return locker;
  }

  async #compete(host: Locker): Promise<never> {
    for (;;) {
      const lease = await this.#lock(host, "busy");
      await this.time.sleep(this.upTo(4_000));
      await lease?.release();
    }
  }

  async #workPeriodically(host: Locker): Promise<never> {
    for (;;) {
      host.withLock("periodic", () => undefined).catch(() => this.#failedPeriodicCalls++);
      await this.time.sleep(PERIOD_MS);
    }
  }

  async #lock(host: Locker, key: string): Promise<Lease | undefined> {
    // Failing to get a lock is always safe.
    const lease = await host.acquire(key, { waitMs: 0 }).catch(() => undefined);
    if (lease === undefined) return undefined;

    const previous = this.#leases.get(key);
    if (previous !== undefined && previous.remainingMs > 0) this.wrong.add(`"${key}" has two holders`);
    if (previous !== undefined && previous.token >= lease.token)
      this.wrong.add(`the token of "${key}" went back`);
    this.#leases.set(key, lease);
    return lease;
  }
}
