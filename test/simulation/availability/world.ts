/** Servers in virtual time, and hosts with default options at any distance from them. */
import { memory, type MemoryBackend } from "../../../src/backends/memory.js";
import { createLocker, type Backend, type Locker } from "../../../src/index.js";
import {
  createVirtualTime,
  faulty,
  type FaultyBackend,
  type VirtualProcess,
  type VirtualTime,
} from "../../../src/testing/index.js";
import { changed } from "../../support/vitest/changed.js";

/** How a store differs from the memory adapter. With two round trips, it reads before it writes. */
type Traits = Pick<Backend["capabilities"], "durable" | "wakes" | "acquireRoundTrips">;

const REDIS: Traits = { durable: false, wakes: true, acquireRoundTrips: 1 };
const POSTGRES: Traits = { durable: true, wakes: true, acquireRoundTrips: 1 };
const ETCD: Traits = { durable: true, wakes: true, acquireRoundTrips: 2 };
const MEMCACHED: Traits = { durable: false, wakes: false, acquireRoundTrips: 2 };
const MYSQL: Traits = { durable: true, wakes: false, acquireRoundTrips: 2 };

const QUORUMS = {
  "three Redis": [REDIS, REDIS, REDIS],
  "five Redis": [REDIS, REDIS, REDIS, REDIS, REDIS],
  mixed: [REDIS, ETCD, MEMCACHED],
  PostgreSQL: [POSTGRES],
  MySQL: [MYSQL],
} satisfies Record<string, readonly Traits[]>;

export type QuorumName = keyof typeof QUORUMS;

export interface Host {
  readonly locker: Locker;
  readonly process: VirtualProcess;
  readonly links: readonly FaultyBackend[];
}

export class World {
  readonly time: VirtualTime;
  readonly servers: readonly MemoryBackend[];
  readonly #traits: readonly Traits[];

  constructor(quorum: QuorumName, seed: number) {
    this.time = createVirtualTime({ seed, drain: () => new Promise((done) => setImmediate(done)) });
    this.#traits = QUORUMS[quorum];
    this.servers = this.#traits.map((_, i) => memory({ name: `s${i}`, clock: this.time.backendClock() }));
  }

  /** Resolves to a host that has had its first lock. Its round trips differ by up to a tenth. */
  async host(roundTripMs: number): Promise<Host> {
    const { time } = this;
    const process = time.process();
    const links = this.servers.map((server, i) =>
      faulty(withTraits(server, this.#traits[i] as Traits), { ...time, receive: process.awake }),
    );
    for (const link of links) setRoundTrip(link, roundTripMs * (1 - 0.1 * time.random()));

    const locker = createLocker({ backends: links, system: process });
    locker.on("warning", () => undefined);
    await this.wait(locker.admin.bootstrap());
    await this.wait(locker.withLock("first", () => undefined));
    return { locker, process, links };
  }

  wait<T>(promise: Promise<T>): Promise<T> {
    return this.time.until(promise, { limitMs: 3_600_000 });
  }

  /** As `AbortSignal.timeout`. */
  timeout(ms: number): AbortSignal {
    const controller = new AbortController();
    void this.time.sleep(ms).then(() => controller.abort());
    return controller.signal;
  }
}

/** A link keeps the order of its requests. `lagMs` is how long a request waits for the server. */
export function setRoundTrip(link: FaultyBackend, roundTripMs: number, lagMs = 0): void {
  const oneWayMs = roundTripMs / 2;
  link.setDelay({ toMs: [oneWayMs + lagMs, oneWayMs + lagMs], backMs: [oneWayMs, oneWayMs] });
}

function withTraits(server: MemoryBackend, traits: Traits): Backend {
  const lacking = {
    ...(traits.acquireRoundTrips > 1 && { fast: undefined }),
    ...(!traits.wakes && { wakeUps: undefined }),
  };
  return {
    ...server,
    capabilities: { ...server.capabilities, ...traits, inProcess: false },
    open: (deployment) => changed(server.open(deployment), lacking),
  };
}

/** The code of a call's error. Anything else is a bug in the test. */
export function codeOf(error: unknown): string {
  const { code } = error as { readonly code?: string };
  if (code === undefined) throw error;
  return code;
}
