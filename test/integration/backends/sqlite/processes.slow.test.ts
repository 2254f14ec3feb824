/** Several processes share one file. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect } from "vitest";
import { sqlite } from "../../../../src/backends/sqlite.js";
import { LockHeldError } from "../../../../src/core/errors/errors.js";
import { acquire, ALICE, figure, grant, IN_TIME_MS, putInService, timed } from "../../../support/kit.js";
import { test } from "./kit.js";

const PROCESSES = 4;
const FOR_MS = 3_000;

interface Seen {
  readonly tokens: readonly string[];
  readonly held: number;
  readonly faults: readonly string[];
  readonly overlaps: number;
  readonly longestMs: number;
}

async function hammer(path: string, synchronous: string): Promise<Seen> {
  const script = fileURLToPath(new URL("hammer-process.mjs", import.meta.url));
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [script, path, String(FOR_MS), synchronous],
    {
      timeout: 30_000,
    },
  );
  return JSON.parse(stdout) as Seen;
}

for (const synchronous of ["normal", "full"] as const) {
  test(`four processes hammer one lock (synchronous ${synchronous}): one holder at a time, tokens unique and increasing, none starves`, async ({
    path,
    ready,
  }) => {
    const session = await ready(path, {
      synchronous,
      deployment: {
        list: { id: "single", servers: ["a"], durable: 0, quorum: 1 },
        maxValidityMs: 60_000,
        restartGuard: "off",
      },
    });
    const all = await Promise.all(Array.from({ length: PROCESSES }, () => hammer(path, synchronous)));
    const tokens = all.flatMap((each) => each.tokens.map(BigInt));
    expect(all.map(({ overlaps }) => overlaps)).toEqual(all.map(() => 0));
    expect(new Set(tokens).size).toBe(tokens.length);
    for (const each of all) {
      const own = each.tokens.map(BigInt);
      expect(own.every((token, i) => i === 0 || token > (own[i - 1] ?? 0n))).toBe(true);
      // A starved process would be granted nothing, or give up.
      expect(own.length, `of ${tokens.length} grants`).toBeGreaterThan(0);
      expect(each.faults).toEqual([]);
      expect(each.longestMs).toBeLessThan(IN_TIME_MS);
    }
    const least = Math.min(...all.map((each) => each.tokens.length));
    const longest = Math.max(...all.map(({ longestMs }) => longestMs));
    figure(
      `SQLite, ${PROCESSES} processes, synchronous ${synchronous}`,
      `${tokens.length} grants, the fewest of a process ${least}, the longest operation ${longest.toFixed(0)} ms`,
    );
    expect((await session.inspect("k")).counter).toBe(tokens.reduce((a, b) => (a > b ? a : b)));
  });
}

test("a long write of another process delays a grant, but not the event loop", async ({
  path,
  database,
  ready,
}) => {
  const session = await ready(path);
  const other = database(path);
  other.exec("BEGIN IMMEDIATE");
  const waiting = timed(acquire(session, "k"));
  // A blocked event loop gets to none of them before SQLite gives up.
  for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setTimeout(resolve, 10));
  other.exec("COMMIT");
  expect((await waiting).value?.kind).toBe("granted");
});

test("two lockers share a lock in a file that other code writes as well", async ({
  path,
  database,
  locker,
}) => {
  const client = database(path);
  client.exec("CREATE TABLE work (n INTEGER)");
  const [one, other] = [1, 2].map(() => locker({ backends: [sqlite(client)] }));
  if (one === undefined || other === undefined) throw new Error("no locker");
  const first = await one.acquire("report");
  await first.extend();
  client.prepare("INSERT INTO work VALUES (?)").run(1);
  await expect(other.acquire("report", { waitMs: 0 })).rejects.toBeInstanceOf(LockHeldError);
  const waiting = other.acquire("report", { waitMs: 5_000 });
  expect(await first.release()).toBe("released");
  const second = await waiting;
  expect(second.token).toBeGreaterThan(first.token);
  expect(await second.release()).toBe("released");
  expect(client.prepare("SELECT n FROM work").all()).toEqual([{ n: 1 }]);
  expect(client.open).toBe(true);
});

test("the settings of the caller's connection and file stay unchanged", async ({
  path,
  database,
  session,
}) => {
  const client = database(path);
  client.exec("PRAGMA journal_mode = DELETE; PRAGMA busy_timeout = 77; CREATE TABLE work (n INTEGER)");
  const opened = session(sqlite(client));
  await putInService(opened);
  await grant(opened, "k");
  expect(client.prepare("PRAGMA busy_timeout").all()).toEqual([{ timeout: 77 }]);
  // These two bytes of the file are 2 in WAL mode.
  expect([...readFileSync(path).subarray(18, 20)]).toEqual([1, 1]);
  expect(await opened.release("k", ALICE)).toBe("released");
});
