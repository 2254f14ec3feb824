/**
 * A world whose servers have a limited capacity. Hosts lock free keys at a steady rate, whatever became of their earlier
 * calls, and a few of them also hold a lease throughout. The servers become slow, and later recover.
 */
import { createLocker } from "../../src/api/create-locker.js";
import type { Locker } from "../../src/api/locker.js";
import { memory } from "../../src/backends/memory.js";
import { unresponsiveFault } from "../../src/backends/connection/kept-connection.js";
import { MAX_REQUEST_DEADLINE_MS } from "../../src/protocol/deadlines.js";
import type { Backend } from "../../src/store/backend.js";
import type { Store } from "../../src/store/store.js";
import { createVirtualTime, type VirtualTime } from "../../src/testing/index.js";
import { batchOperation } from "./batches.js";
import { remoteStore, type Send } from "./remote-store.js";

/** In milliseconds. */
export interface Speed {
  /** How long the server works on each key of a request. Meanwhile, all other requests wait. */
  readonly workMs: number;
  /** Delays each request without keeping the server busy. */
  readonly roundTripMs: number;
}

export interface OverloadPlan {
  readonly seed: number;
  readonly hosts: number;
  /** The speed of each server while it is slow. */
  readonly servers: readonly Speed[];
  /** A lock takes two operations on the fast path, and otherwise three, which go through the lanes. */
  readonly hasFastPath: boolean;
  /** Of all hosts together. */
  readonly callsPerSecond: number;
  readonly waitMs: number;
  /** How long the servers stay slow, once the hosts have had time to adapt. */
  readonly slowMs: number;
}

export interface OverloadOutcome {
  /** Locks per second, once the hosts have had time to adapt to the slow servers. */
  readonly slowRate: number;
  /** How many hosts got a lock in that period. */
  readonly servedHosts: number;
  /** Locks per second, soon after the servers have recovered. */
  readonly recoveredRate: number;
  readonly lostLeases: number;
  /** The calls that failed with a server's timeout, although that server didn't have its full time. */
  readonly earlyTimeouts: number;
}

export const HEALTHY: Speed = { workMs: 0, roundTripMs: 1 };
const HOLDERS = 3;
const ADAPT_MS = 30_000;
const RECOVER_MS = 10_000;
const RECOVERED_MS = 5_000;
const LIMIT = { limitMs: 60_000 };

export async function runOverloadWorld(plan: OverloadPlan): Promise<OverloadOutcome> {
  const time = createVirtualTime({ seed: plan.seed, drain: () => new Promise((done) => setImmediate(done)) });
  const servers = plan.servers.map((_, i) => new LimitedServer(time, `server-${i}`));
  const hosts: Locker[] = [];
  for (let i = 0; i < plan.hosts; i++) {
    const backends = servers.map((server) => server.connect(plan.hasFastPath));
    const host = createLocker({ backends, system: time.process(), ttlMs: 10_000 });
    host.on("warning", () => undefined);
    await time.until(
      host.withLock("warm-up", () => undefined),
      LIMIT,
    );
    hosts.push(host);
  }

  let lostLeases = 0;
  for (const [i, host] of hosts.slice(0, HOLDERS).entries()) {
    void host.withLock(`held-${i}`, ({ signal }) => {
      signal.addEventListener("abort", () => lostLeases++);
      return new Promise(() => undefined);
    });
  }

  let earlyTimeouts = 0;
  for (const host of hosts) {
    host.on("acquireFailed", ({ attempts, votes }) => {
      const timeouts = votes.filter(({ code }) => code === "BACKEND_TIMEOUT");
      if (attempts > 0 && timeouts.some(({ elapsedMs }) => elapsedMs < 0.9 * MAX_REQUEST_DEADLINE_MS))
        earlyTimeouts++;
    });
  }

  let calls = 0;
  let winners: Locker[] = [];
  /** Resolves to the host of each lock that was granted meanwhile. */
  async function callFor(ms: number): Promise<readonly Locker[]> {
    winners = [];
    for (let i = 0; i < (plan.callsPerSecond * ms) / 1_000; i++) {
      const host = hosts[Math.floor(time.random() * hosts.length)] as Locker;
      // A call that fails shows in the rates.
      host
        .withLock(`key-${calls++}`, { waitMs: plan.waitMs }, () => winners.push(host))
        .catch(() => undefined);
      await time.advance(1_000 / plan.callsPerSecond);
    }
    return winners;
  }

  await callFor(1_000);
  servers.forEach((server, i) => (server.speed = plan.servers[i] as Speed));
  await callFor(ADAPT_MS);
  const whileSlow = await callFor(plan.slowMs);

  for (const server of servers) server.speed = HEALTHY;
  await callFor(RECOVER_MS);
  const afterwards = await callFor(RECOVERED_MS);

  return {
    slowRate: (1_000 * whileSlow.length) / plan.slowMs,
    servedHosts: new Set(whileSlow).size,
    recoveredRate: (1_000 * afterwards.length) / RECOVERED_MS,
    lostLeases,
    earlyTimeouts,
  };
}

/** Works on one request at a time, in the order of arrival, even if its sender has long given up. */
class LimitedServer {
  speed = HEALTHY;
  readonly #time: VirtualTime;
  readonly #backend: Backend;
  #backlog: Promise<unknown> = Promise.resolve();

  constructor(time: VirtualTime, name: string) {
    this.#time = time;
    this.#backend = memory({ name, clock: time.backendClock(), newIncarnation: () => name });
  }

  connect(hasFastPath: boolean): Backend {
    const backend = this.#backend;
    return {
      ...backend,
      capabilities: { ...backend.capabilities, wakes: false, inProcess: false, acquireRoundTrips: 1 },
      open: (deployment) => {
        const store = backend.open(deployment);
        return remoteStore({
          send: this.#refuseWhileSilent((operation, args) => this.#serve(store, operation, args)),
          close: () => store.close(),
          isPlain: () => hasFastPath,
          batches: hasFastPath ? undefined : "counted",
        });
      },
    };
  }

  /** Like a real connection, sends nothing more once the server has owed a reply for as long as a vote may take. */
  #refuseWhileSilent(send: Send): Send {
    const fault = unresponsiveFault(this.#backend.name);
    let inFlight = 0;
    let silentSinceMs = 0;
    return async (operation, args) => {
      if (inFlight === 0) silentSinceMs = this.#time.trueMs();
      if (this.#time.trueMs() - silentSinceMs >= MAX_REQUEST_DEADLINE_MS) throw fault;

      inFlight++;
      const reply = await send(operation, args);
      inFlight--;
      silentSinceMs = this.#time.trueMs();
      return reply;
    };
  }

  async #serve(store: Store<unknown>, operation: string, args: readonly unknown[]): Promise<unknown> {
    const keys = Array.isArray(args[0]) ? args[0].length : 1;
    this.#backlog = this.#backlog.then(() =>
      this.speed.workMs > 0 ? this.#time.sleep(keys * this.speed.workMs) : undefined,
    );
    await this.#backlog;

    const methods = { ...store, ...store.fast, raise: store.fast?.extend.bind(store.fast) };
    const method = batchOperation(store, operation) ?? (Reflect.get(methods, operation) as () => unknown);
    const reply: unknown = await Reflect.apply(method, store, args);
    await this.#time.sleep(this.speed.roundTripMs);
    return reply;
  }
}
