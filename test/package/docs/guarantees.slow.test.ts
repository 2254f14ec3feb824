/**
 * The tables in `docs/locking/guarantees.md` are true, and so are the lengths of the quarantines in
 * `docs/operating/restarts.md`.
 *
 * The locker runs in virtual time, on memory backends with the capabilities of the real adapters. So this
 * shows what the locker does once an adapter has reported an event. `test/integration/backends` shows that
 * the adapters detect those events.
 */
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { GRAIN_MS } from "../../../src/backends/memcached/clock.js";
import { loadConfig } from "../../../src/config/index.js";
import { createLocker, type LockerOptions } from "../../../src/index.js";
import type { Backend } from "../../../src/core/store/backend.js";
import type { Records } from "../../../src/core/store/store.js";
import { createVirtualTime, faulty, type FaultyBackend } from "../../../src/testing/index.js";
import { switchable } from "../../simulation/server.js";
import { ANY_DEPLOYMENT, drain } from "../../unit/core/locker/stage.js";

/**
 * - "intact": the server comes back with everything, under the same origin.
 * - "promoted": it has everything, and a new origin that names the old one as its predecessor.
 * - "behind": it has its metadata record but a new origin, and lacks the latest writes, like a replica or a
 *   snapshot.
 * - "empty": it has nothing, and shows that it has restarted or was flushed.
 * - "swapped": it is another server, which has been running empty for a long time.
 * - "restarted": intact if it is durable, and otherwise empty.
 */
type Return = "restarted" | "intact" | "promoted" | "behind" | "empty" | "swapped";

interface Setup {
  /**
   * The variants of the setup. One with different stores lists them, in the order in which events affect
   * them.
   */
  readonly urls: readonly string[];
  readonly servers: number;
  /** The store whose quarantine ends a pause, if that isn't the only store of the setup. */
  readonly pausedBy?: (event: string) => string;
  /** For each row of the table: how the affected servers come back, and how many they are. */
  readonly events: Readonly<Record<string, readonly [Return, number]>>;
}

const SETUPS: Readonly<Record<string, Setup>> = {
  "One PostgreSQL or MySQL server": {
    urls: ["postgres://127.0.0.1:1/app", "mysql://127.0.0.1:1/app"],
    servers: 1,
    events: {
      "Restart or crash": ["intact", 1],
      Failover: ["behind", 1],
      "Lossless failover": ["promoted", 1],
      "Total data loss": ["empty", 1],
    },
  },
  "One Redis server": {
    urls: ["redis://127.0.0.1:1"],
    servers: 1,
    events: {
      "Restart from a snapshot or AOF": ["behind", 1],
      "Restart without persistence, or flush": ["empty", 1],
      Failover: ["behind", 1],
      "Switch to another, empty server": ["swapped", 1],
    },
  },
  "Three Redis servers": {
    urls: ["redis://127.0.0.1:1"],
    servers: 3,
    events: {
      "One restarts, fails over or loses its data": ["empty", 1],
      "Two do so at once": ["empty", 2],
      "All three restart or are flushed": ["empty", 3],
      "All three switch to other, empty servers": ["swapped", 3],
    },
  },
  "One consensus cluster": {
    urls: ["etcd://127.0.0.1:1"],
    servers: 1,
    events: {
      "Restart of some or all members": ["intact", 1],
      "Failover to a new leader": ["intact", 1],
      "Total data loss": ["empty", 1],
    },
  },
  "Redis, etcd and memcached": {
    urls: ["redis://127.0.0.1:1,memcached://127.0.0.1:1,etcd://127.0.0.1:1"],
    servers: 3,
    // Locking resumes with the second server that is ready.
    pausedBy: (event) => (event.includes("including etcd") ? "etcd" : "redis"),
    events: {
      "One restarts, fails over or loses its data": ["empty", 1],
      "Redis and memcached both restart or are flushed": ["empty", 2],
      "All three restart, and etcd keeps its disk": ["restarted", 3],
      "All three lose their data, including etcd": ["empty", 3],
    },
  },
  "Three memcached servers": {
    urls: ["memcached://127.0.0.1:1"],
    servers: 3,
    events: {
      "One restarts or is flushed": ["empty", 1],
      "Two restart or are flushed at once": ["empty", 2],
      "All three restart or are flushed": ["empty", 3],
    },
  },
};

const PAGE = readFileSync(new URL("../../../docs/locking/guarantees.md", import.meta.url), "utf8");
const RESTARTS = readFileSync(new URL("../../../docs/operating/restarts.md", import.meta.url), "utf8");

describe.each(Object.entries(SETUPS))("%s", (heading, { urls, servers, pausedBy, events }) => {
  const rows = rowsOf(heading);

  test("has a scenario for each row", () => {
    expect(rows.map(({ event }) => event)).toEqual(Object.keys(events));
  });

  describe.each(urls.flatMap((url) => rows.map((row) => ({ url, ...row }))))("$url: $event", (row) => {
    const [how, count] = events[row.event] ?? ["intact", 0];
    const [pause = "", pauseOfRunning = pause] = row.pause.split(", or ");
    const store = pausedBy?.(row.event) ?? new URL(row.url).protocol.replace(":", "");
    const start = (): Promise<World> => createWorld(row.url, servers);

    test(`pauses a new process: ${pause}`, async () => {
      const world = await start();
      await world.client();
      await world.outage(how, count);
      expectPause(await world.msToLock(world.newProcess()), pause, store);
    });

    test(`pauses a running process: ${pauseOfRunning}`, async () => {
      const world = await start();
      const client = await world.client();
      await world.outage(how, count);
      expectPause(await world.msToLock(client), pauseOfRunning, store);
    });

    test(`gives a lock to a new process while its holder is cut off: ${row.holders}`, async () => {
      expect(await hasTwoHolders(await start(), how, count)).toBe(row.holders.startsWith("**Yes"));
    });
  });
});

describe("the remedies for one Redis server", () => {
  const REDIS = "redis://127.0.0.1:1";

  test("a durable server restarts without a pause", async () => {
    const world = await createWorld(`${REDIS}?durable=true`, 1);
    const client = await world.client();
    await world.outage("intact", 1);
    expectPause(await world.msToLock(client), "none", "redis");
  });

  test('"off" allows a second holder after a failover', async () => {
    expect(await hasTwoHolders(await createWorld(REDIS, 1, { restartGuard: "off" }), "behind", 1)).toBe(true);
  });
});

function rowsOf(heading: string) {
  const section = PAGE.split(/^## /m).find((each) => each.startsWith(`${heading}\n`)) ?? "";
  const lines = section.split("\n").filter((line) => line.startsWith("|"));
  return lines.slice(2).map((line) => {
    const [, event = "", holders = "", pause = ""] = line.split("|").map((cell) => cell.trim());
    return { event, holders, pause };
  });
}

function expectPause(measuredMs: number, stated: string, store: string): void {
  expect(stated).toMatch(/^none$|^a quarantine\b/);
  expect(measuredMs / 1_000).toBeCloseTo(stated === "none" ? 0 : quarantineSeconds(store), 0);
}

/** The page rounds to whole seconds. */
function quarantineSeconds(store: string): number {
  const [, figure] = new RegExp(`^\\|[^|]*\\b${store}[^|]*\\| (\\d+) s\\b`, "im").exec(RESTARTS) ?? [];
  return Number(figure);
}

async function hasTwoHolders(world: World, how: Return, count: number): Promise<boolean> {
  const holder = await world.client();
  const first = await world.until(holder.locker.acquire("k", { ttlMs: 30_000, keepAlive: false }));
  await world.outage(how, count);
  for (const link of holder.links) link.hang();

  const second = await world.until(world.newProcess().locker.acquire("k", { waitMs: 60_000 }));
  expect(second.token).toBeGreaterThan(first.token);
  return first.remainingMs > 0;
}

type World = Awaited<ReturnType<typeof createWorld>>;

async function createWorld(url: string, count: number, options: Partial<LockerOptions> = {}) {
  const adapters = await Promise.all(url.split(",").map(adapterFor));
  const time = createVirtualTime({ seed: 1, drain });
  const until = <T>(promise: Promise<T>): Promise<T> => time.until(promise, { limitMs: 120_000 });
  let isSwapped = false;
  const servers = Array.from({ length: count }, (_, i) => {
    const { kind, capabilities } = adapters[i % adapters.length] as Backend;
    const server = Object.assign(switchable({ clock: time.backendClock() }, randomUUID), { capabilities });
    // On memcached, the true time may be later than the clock shows.
    const grainMs = kind === "memcached" ? GRAIN_MS : 0;
    return withReads(server, ({ now, intactMs }) => ({
      now: { ...now, atMostMs: now.atMostMs + grainMs },
      intactMs: isSwapped ? Infinity : intactMs,
    }));
  });
  const linksOfClients: (readonly FaultyBackend[])[] = [];

  function newProcess() {
    const links = servers.map((server) => faulty(server, { sleep: time.sleep, random: time.random }));
    linksOfClients.push(links);
    return { locker: createLocker({ ...options, backends: links, system: time.process() }), links };
  }

  /** A process that has already taken and released a lock. */
  async function client() {
    const started = newProcess();
    await until(started.locker.withLock("first", () => undefined));
    await time.advance(100);
    return started;
  }

  /** Takes the first `affected` servers down, and brings them back. */
  async function outage(how: Return, affected: number): Promise<void> {
    const links = linksOfClients.flatMap((each) => each.slice(0, affected));
    for (const link of links) link.kill();
    await time.advance(100);

    isSwapped = how === "swapped";
    for (const server of servers.slice(0, affected)) {
      if (how === "restarted" && server.capabilities.durable) continue;
      const store = server.open(ANY_DEPLOYMENT);
      const { metadata } = await store.read([], { mayLockForMs: undefined });
      if (how === "promoted") server.switchOver();
      else if (how !== "intact") server.restart("lost");
      if (how === "behind" && metadata !== undefined) await store.swapMetadata(metadata.value, undefined, "");
    }
    for (const link of links) link.revive();
  }

  /** Uses the default wait, which must outlast every pause. */
  async function msToLock({ locker }: Awaited<ReturnType<typeof client>>): Promise<number> {
    const startedMs = time.trueMs();
    await until(locker.acquire("free"));
    return time.trueMs() - startedMs;
  }

  return { time, until, newProcess, client, outage, msToLock };
}

function withReads<Server extends Backend>(
  server: Server,
  changes: (read: Records<unknown>) => Partial<Records<unknown>>,
): Server {
  const open: Backend["open"] = (deployment) => {
    const store = server.open(deployment);
    return {
      ...store,
      async read(...args) {
        const read = await store.read(...args);
        return { ...read, ...changes(read) };
      },
    };
  };
  return { ...server, open };
}

async function adapterFor(url: string): Promise<Backend> {
  const config = await loadConfig({ file: false, env: {}, backends: [url] });
  await config.close();
  const [backend] = config.options.backends;
  if (backend === undefined) throw new Error(`${url} has no backend`);
  return backend;
}
