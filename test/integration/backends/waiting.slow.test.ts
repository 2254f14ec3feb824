/**
 * Stores that send wake-ups: how soon the next waiter gets a released lock, and what happens if none arrive.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect } from "vitest";
import type { Backend, BackendSession } from "../../../src/core/store/backend.js";
import type { Locker } from "../../../src/core/api/locker.js";
import { processSystem } from "../../../src/core/locker/time/system.js";
import { resolveOptions } from "../../../src/core/options/locker.js";
import {
  ALICE,
  BOB,
  eventually,
  figure,
  grant,
  median,
  proposal,
  putInService,
  test as plainTest,
} from "../../support/kit.js";
import { initBackends } from "../../support/init-servers.js";
import { changed } from "../../support/vitest/changed.js";
import { startTcpProxy } from "../../support/servers/tcp-proxy.js";
import {
  chosenStores,
  describeStore,
  freshPlace,
  start,
  type Running,
  type StoreOfKind,
} from "./every/store.js";

interface Place {
  readonly port: number;
  /** A backend with a client of its own, to the server or to a proxy in front of it. */
  readonly backend: (port: number) => Backend;
}

const ROUNDS = 5;
const RACES = 40;
const TTL_MS = 20_000;
const WAIT_MS = 15_000;

function itHandsOver(store: StoreOfKind): void {
  const { kind } = store;
  let server: Running | undefined;
  beforeAll(async () => {
    server = await start(store);
  });
  afterAll(() => server?.stop());
  const test = plainTest.extend<{
    readonly place: Place;
    readonly lockerOn: (backend: Backend, system?: typeof processSystem) => Locker;
  }>({
    place: async ({ after }, use) => {
      const { port, dir } = server ?? expect.fail("no server");
      const place = freshPlace();
      const backend = (through: number): Backend =>
        store.connect({ host: "127.0.0.1", port: through, dir, place }, after);
      await initBackends({ backends: [backend(port)] });
      await use({ port, backend });
    },
    lockerOn: async ({ locker }, use) => {
      await use((backend, system) => locker({ backends: [backend], ttlMs: TTL_MS, system }));
    },
  });

  test("a host that is 400 ms away gets its turn between two near ones", async ({
    place,
    lockerOn,
    after,
  }) => {
    const proxy = await startTcpProxy({ targetPort: place.port });
    after(() => proxy.close());
    proxy.delayMs = 200;
    const far = lockerOn(place.backend(proxy.port));
    await far.withLock("warm", () => undefined);

    const done = new AbortController();
    const takeTurns = async (near: Locker): Promise<void> => {
      while (!done.signal.aborted) await near.withLock("k", () => sleep(20));
    };
    const loops = [0, 1].map(() => takeTurns(lockerOn(place.backend(place.port))));
    await eventually("they are taking turns", () => far.isLocked("k"));
    const outcome = await far.withLock("k", { waitMs: WAIT_MS }, () => "granted").catch(String);
    done.abort();
    await Promise.all(loops);
    expect(outcome).toBe("granted");
  });

  test("a released lock goes to the next waiter even if that waiter never polls", async ({
    place,
    lockerOn,
  }) => {
    const holder = lockerOn(place.backend(place.port));
    const seen = observed(place.backend(place.port));
    const system = { ...processSystem };
    const waiter = lockerOn(seen.backend, system);
    const handOver = async (): Promise<number> => {
      const lease = await holder.acquire("k", { waitMs: WAIT_MS });
      const before = seen.stood();
      const waiting = waiter.acquire("k", { waitMs: WAIT_MS, signal: AbortSignal.timeout(WAIT_MS) });
      await eventually("it is in the wait queue", async () => seen.stood() > before);
      await eventually("an operator sees it", async () => (await holder.admin.inspect("k")).waiters === 1);
      const from = performance.now();
      await lease.release();
      const next = await waiting;
      const tookMs = performance.now() - from;
      expect(next.token).toBeGreaterThan(lease.token);
      await next.release();
      return tookMs;
    };
    await eventually("the waiter has subscribed to wake-ups", () => handOver().then(() => seen.called() > 0));

    Object.assign(system, stoppedClock());
    const took: number[] = [];
    while (took.length < ROUNDS) took.push(await handOver());
    figure(`${kind}: from the release to the next waiter`, `median ${median(took).toFixed(1)} ms`);
  });

  test("a waiter that joins during a release always gets the lock or a wake-up", async ({
    place,
    session,
  }) => {
    const { deployment } = resolveOptions({ backends: [place.backend(place.port)] });
    const [holder, waiter] = [1, 2].map(() => session(place.backend(place.port), deployment)) as [
      BackendSession,
      BackendSession,
    ];
    await putInService(holder);
    const called = new Set<string>();
    waiter.watch?.((ticket, inMs) => inMs === 0 && called.add(ticket));
    let stood = 0;
    for (let race = 1; race <= RACES; race++) {
      const [key, id] = [`race-${race}`, String(race)];
      const ticket = { id, since: 1n, waitsMs: WAIT_MS };
      await grant(holder, key, { ttlMs: TTL_MS });
      const [, reply] = await Promise.all([
        holder.release(key, ALICE),
        waiter.acquire({ key, owner: BOB, ttlMs: TTL_MS, proposal: proposal(), ticket }),
      ]);
      if (reply.kind === "held") {
        stood++;
        await eventually(`${key} is called`, async () => called.has(id));
      }
      await waiter.leave?.(key, id);
    }
    figure(`${kind}: tickets that met a release`, `${stood} of ${RACES} held`);
  });

  // If the connection to Redis or etcd breaks, the waiter polls somewhat later.
  test.skipIf(kind === "redis" || kind === "etcd")(
    "a waiter whose connection breaks is woken on a new one",
    async ({ place, lockerOn, after }) => {
      const proxy = await startTcpProxy({ targetPort: place.port });
      after(() => proxy.close());
      const holder = lockerOn(place.backend(place.port));
      const seen = observed(place.backend(proxy.port));
      const system = { ...processSystem, ...stoppedClock() };
      const lease = await holder.acquire("k", { waitMs: WAIT_MS });
      const waiter = lockerOn(seen.backend, system);
      const waiting = waiter.acquire("k", { waitMs: 2 * WAIT_MS });
      await eventually("it is in the wait queue", async () => seen.called() > 0);

      const before = seen.called();
      proxy.drop();
      // A release may have been missed, so a new connection wakes every waiter. A real release at this point
      // could let an attempt that is still in flight win without a wake-up.
      await eventually("another wake-up", async () => seen.called() > before);

      Object.assign(system, processSystem);
      await lease.release();
      expect((await waiting).token).toBeGreaterThan(lease.token);
    },
  );
}

/** A waiter with this clock never finds that it is time to poll, so only a wake-up makes it try again. */
function stoppedClock(): Pick<typeof processSystem, "now" | "nowIncludingSuspend"> {
  const now = processSystem.now();
  return { now: () => now, nowIncludingSuspend: () => now };
}

interface Observed {
  readonly backend: Backend;
  /** How many waiters joined the queue. */
  stood(): number;
  /** How many wake-ups arrived. */
  called(): number;
}

/** The same backend, with counts of its wait queue. */
function observed(backend: Backend): Observed {
  const tickets = new Set<string>();
  let calls = 0;
  return {
    backend: {
      ...backend,
      open(deployment) {
        const store = backend.open(deployment);
        const { fast, wakeUps } = store;
        return changed(store, {
          async write(writes, condition) {
            const outcomes = await store.write(writes, condition);
            for (const [i, { value }] of writes.entries()) {
              if (outcomes[i] === "conflict" || outcomes[i] === "skipped") continue;
              for (const { id } of value.queue?.waiting ?? []) tickets.add(id);
            }
            return outcomes;
          },
          ...(fast && {
            fast: changed(fast, {
              async acquire(request, metadata) {
                const answer = await fast.acquire(request, metadata);
                if (answer?.kind === "held" && request.ticket !== undefined) tickets.add(request.ticket.id);
                return answer;
              },
            }),
          }),
          ...(wakeUps && {
            wakeUps: changed(wakeUps, {
              joined(ticket) {
                wakeUps.joined?.(ticket);
                if (wakeUps.keepsTickets === true) tickets.add(ticket.id);
              },
              watch: (listener) =>
                wakeUps.watch((ticket, inMs) => {
                  calls++;
                  listener(ticket, inMs);
                }),
            }),
          }),
        });
      },
    },
    stood: () => tickets.size,
    called: () => calls,
  };
}

for (const store of await chosenStores()) {
  await describeStore(store, "waiting", () => itHandsOver(store));
}
