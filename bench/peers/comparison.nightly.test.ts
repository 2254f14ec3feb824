/**
 * The table of lock libraries in docs/locking/comparison.md. Every cell is what the published package does on
 * real servers, so a library that changes its behaviour fails here. The tests mostly wait, and run at the
 * same time.
 */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import { packedFiles } from "../../test/package/installed.js";
import { describeWithServer } from "../../test/support/servers/needs.js";
import type { RunningRedis } from "../../test/support/servers/redis-server.js";
import { waitUntil } from "../../test/support/servers/wait-until.js";
import { LIBRARIES, versionOf } from "../libraries.mjs";
import { settled, T_MS, untilGranted, watch, type Observe, type Scene } from "./kit.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** Longer than any time limit here. */
const PENDING_MS = 8 * T_MS;
/** An error that takes longer than this is shown with its delay. */
const PROMPT_MS = 3 * T_MS;
const NONE = "—";

type Row = (library: string) => Promise<string>;

/** Uses clients configured as in the READMEs. */
const plain =
  (observe: Observe): Row =>
  (library) =>
    watch(library, observe);

/** With a `commandTimeout` for every client, without which some libraries hang. */
const bounded =
  (observe: Observe): Row =>
  (library) =>
    watch(library, observe, T_MS);

const both =
  (observe: Observe): Row =>
  async (library) => {
    const [without, withT] = await Promise.all([plain(observe)(library), bounded(observe)(library)]);
    return without === withT ? without : `${without} (${withT})`;
  };

/** Acquires while the given number of the three servers hang, starting from the last. */
function hung(count: number): Observe {
  return async ({ startRedises, open }) => {
    const servers = await startRedises(3);
    const library = await open(servers);
    await Promise.all(servers.slice(3 - count).map((server) => server.freeze()));
    // The library starts its timer inside the call, and a timer may fire a millisecond early.
    const startedAt = performance.now() - 2;
    const seen = await settled(library.acquire("job"), PENDING_MS);
    const tookMs = performance.now() - startedAt;

    if (seen.kind === "value") return tookMs < T_MS ? "no delay" : "waits";
    if (seen.kind !== "error") return "hangs";
    return tookMs < PROMPT_MS ? "error" : `error after ${Math.floor(tookMs / 1_000)} s`;
  };
}

async function areEmpty(servers: readonly RunningRedis[]): Promise<boolean> {
  const sizes = await Promise.all(servers.map((server) => server.cli("DBSIZE")));
  return sizes.every((size) => size === 0);
}

/** The key expires on the server after 300 ms, before the reply arrives. */
async function lateAnswers({ startRedises, startProxies, open }: Scene): Promise<string> {
  const servers = await startRedises(3);
  const network = await startProxies(servers);
  const library = await open(network, { ttlMs: 300 });
  for (const proxy of network) proxy.delayMs = 400;
  const seen = await settled(library.acquire("job"), 20_000);
  return seen.kind === "value" && (await areEmpty(servers)) ? "returns an expired lock" : seen.kind;
}

const ROWS: Readonly<Record<string, Row>> = {
  "fencing tokens": plain(async ({ startRedises, open }) => {
    const servers = await startRedises(3);
    const library = await open(servers);
    const [first, second] = [await library.acquire("a"), await library.acquire("b")];
    await Promise.all([first.release(), second.release()]);
    if (first.token !== undefined) return "yes";
    // A token needs a counter on the servers that outlives the lock.
    await waitUntil({ what: "nothing left on the servers", timeoutMs: 5_000 }, () => areEmpty(servers));
    return "no";
  }),

  "one of three servers hangs": both(hung(1)),

  "two of three servers hang": both(hung(2)),

  "abort signal when all servers hang": both(async ({ startRedises, open }) => {
    const servers = await startRedises(3);
    const ttlMs = 3 * T_MS;
    const library = await open(servers, { ttlMs, timeoutMs: ttlMs / 6 });
    const endsAt = performance.now() + ttlMs;
    const notified = new Promise<string>((resolve, reject) => {
      const job = async (signal: AbortSignal): Promise<void> => {
        // A busy machine may delay it a little.
        signal.addEventListener("abort", () =>
          resolve(performance.now() < endsAt + T_MS / 4 ? "before expiry" : "after expiry"),
        );
        await Promise.all(servers.map((server) => server.freeze()));
        setTimeout(() => resolve("never"), ttlMs + PENDING_MS);
        await notified;
      };
      library.using?.("job", job).catch(reject);
    });
    return notified;
  }),

  "a server restarts without its data": bounded(async ({ startRedises, startProxies, open }) => {
    const servers = await startRedises(3);
    const [ofFirst, ofSecond] = [await startProxies(servers), await startProxies(servers)];
    const first = await open(ofFirst, { ttlMs: 20_000 });
    const second = await open(ofSecond, { ttlMs: 20_000 });
    // The first client has the votes of the first two servers, and the second one asks the last two.
    ofFirst[2]?.cut();
    await first.acquire("job");
    await servers[1]?.restart({ empty: true });
    ofSecond[0]?.cut();
    return (await untilGranted(() => second.acquire("job"), 5_000)) ? "two holders" : "one holder";
  }),

  "replies arrive after the TTL": plain(lateAnswers),

  "job's result if the release fails": plain(async ({ startRedises, open }) => {
    const servers = await startRedises(3);
    const library = await open(servers);
    const job = async (): Promise<string> => {
      for (const server of servers.slice(1)) await server.cli("FLUSHALL");
      return "result";
    };
    const seen = await settled(library.using?.("job", job) ?? Promise.reject(new Error("no job")), 20_000);
    return seen.kind === "value" ? "kept" : "lost";
  }),

  '"lock held" versus "servers down"': bounded(async ({ startRedises, open }) => {
    const servers = await startRedises(3);
    const library = await open(servers);
    await library.acquire("job");
    const refusal = async (): Promise<unknown> => {
      const seen = await settled(library.acquire("job"), 20_000);
      return seen.kind === "error" ? (Reflect.get(seen.error, "code") ?? seen.error.name) : seen.kind;
    };
    const held = await refusal();
    await Promise.all(servers.map((server) => server.kill()));
    return (await refusal()) === held ? "same error" : "distinct errors";
  }),

  "locks several keys at once": plain(async ({ startRedises, open }) => {
    const servers = await startRedises(3);
    const { acquireAll } = await open(servers);
    if (acquireAll === undefined) return NONE;
    await acquireAll(["a", "b"]);
    const found = await Promise.all(servers.map((server) => server.cli("KEYS", "*")));
    const having = found.filter((names) => /\ba\b/.test(String(names)) && /\bb\b/.test(String(names)));
    return having.length >= 2 ? "yes" : "on one server only";
  }),

  "semaphore with two permits, during a partition": bounded(async (scene) => {
    const servers = await scene.startRedises(3);
    let entered = 0;
    for (const unreachable of [2, 0, undefined]) {
      const network = await scene.startProxies(servers);
      const { enter } = await scene.open(network);
      if (enter === undefined) return NONE;
      if (unreachable !== undefined) network[unreachable]?.cut();
      if (await enter("job", 2)) entered++;
    }
    return `${entered} holders`;
  }),

  "leader election, read/write lock": async (library) => {
    if (library === "quorum-lock") return "yes";
    const names = Object.keys((await import(library)) as object);
    return names.some((name) => /lead(er|$)|elect|read|write/i.test(name)) ? "yes" : NONE;
  },

  "first lock on new servers": plain(async ({ startRedises, openNew }) => {
    const library = await openNew(await startRedises(3), { waitMs: 40_000 });
    const seen = await settled(library.acquire("job"), 40_000);
    if (seen.kind !== "value") return seen.kind;
    if (seen.ms < 2 * T_MS) return "immediate";
    return seen.ms > 32_000 ? "after a quarantine, or `init`" : `after ${Math.round(seen.ms)} ms`;
  }),

  "supports Redis 6": plain(async ({ startOldRedis, openNew }) => {
    const library = await openNew([await startOldRedis()], { waitMs: 5_000 });
    await library.init?.();
    return (await settled(library.acquire("job"), 20_000)).kind === "value" ? "yes" : "no";
  }),

  "supports Valkey GLIDE": async (library) => {
    const entry = library === "quorum-lock" ? `${ROOT}dist/lib/backends/redis.js` : library;
    return /glide/i.test(Object.keys((await import(entry)) as object).join()) ? "yes" : "no";
  },

  /** Every file of the tarball, unpacked, and no dependencies. npm calls this the unpacked size. */
  "package size": async (library) => {
    const isOurs = library === "quorum-lock";
    const home = isOurs ? ROOT : `${ROOT}bench/node_modules/${library}`;
    const files = isOurs ? await packedFiles() : readdirSync(home, { recursive: true, encoding: "utf8" });
    const bytes = files
      .filter((file) => !file.startsWith("node_modules"))
      .map((file) => statSync(join(home, file)))
      .reduce((sum, found) => sum + (found.isFile() ? found.size : 0), 0);
    return `${(bytes / 1e6).toFixed(1)} MB`;
  },
};

const page = readFileSync(`${ROOT}docs/locking/comparison.md`, "utf8");
const cellsOf = (line: string): string[] =>
  line
    .split("|")
    .slice(1, -1)
    .map((cell) => cell.trim());
const [, table = ""] = /<!-- tested -->(.*?)<!-- end -->/s.exec(page) ?? [];
const [head = [], , ...lines] = table
  .split("\n")
  .filter((line) => line.startsWith("|"))
  .map(cellsOf);

test("the table names the installed versions, and has no other rows", () => {
  expect(head.slice(1)).toEqual(LIBRARIES.map((library) => `${library} ${versionOf(library)}`));
  expect(lines.map(([name]) => name)).toEqual(Object.keys(ROWS));
});

await describeWithServer("redis-7", "the page is right about", () => {
  for (const [name = "", ...cells] of lines) {
    describe.concurrent(name, () => {
      test.concurrent.each(LIBRARIES.map((library, i) => [library, cells[i]]))(
        "%s: %s",
        async (library, cell) => {
          expect(await ROWS[name]?.(library ?? "")).toBe(cell);
        },
      );
    });
  }

  test("redlock 4, which npm installs", async () => {
    expect(await watch("redlock 4", hung(1))).toBe("hangs");
    expect(await watch("redlock 4", lateAnswers)).toBe("error");
  });
});
