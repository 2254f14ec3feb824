/**
 * The sweeper on a model of a table, in virtual time. `cleanup.nightly.test.ts` runs it on real
 * servers.
 */
import { expect, onTestFinished, test, vi } from "vitest";
import { createSweeper } from "../../../../src/backends/shared/sweeper.js";
import { fakeClock } from "../fake-clock.js";

const RETENTION_MS = 10_000;
const STEP_MS = 50;

/** Locks `perSecond` keys a second. A purge fails if it includes `stuckKey`. */
async function play(seconds: number, perSecond: number, keyOf: (n: number) => string, stuckKey?: string) {
  let nowMs = 0;
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs);
  onTestFinished(() => clock.mockRestore());

  const retainedUntil = new Map<string, number>();
  let scans = 0;
  const sweep = createSweeper({
    retentionMs: RETENTION_MS,
    readMetadata: async () => undefined,
    async scan({ from, maxRows }) {
      scans++;
      const first = from.toString();
      const rest = [...retainedUntil.keys()].filter((key) => key >= first).sort();
      const expired = rest.slice(0, maxRows).filter((key) => (retainedUntil.get(key) ?? 0) <= nowMs);
      const next = rest[maxRows];
      return {
        keys: expired.map((key) => Buffer.from(key)),
        next: next === undefined ? next : Buffer.from(next),
      };
    },
    async purge(keys) {
      if (keys.some((key) => key.toString() === stuckKey)) throw new Error("the row is locked");
      for (const key of keys) retainedUntil.delete(key.toString());
    },
  });

  for (let n = 0; nowMs < seconds * 1_000; nowMs += STEP_MS) {
    const keys = Array.from({ length: (perSecond * STEP_MS) / 1_000 }, () => keyOf(n++));
    for (const key of keys) retainedUntil.set(key, nowMs + RETENTION_MS);
    sweep(keys[0] ?? "", keys.length);
    await new Promise(setImmediate);
  }
  return { rows: retainedUntil.size, scans };
}

const ascending = (n: number): string => `order-${1e6 + n}`;
const scattered = (n: number): string => `order-${(n * 7_919) % 100_003}`;

test.each([
  ["ascending", ascending],
  ["scattered", scattered],
])("keeps pace with 1,000 new keys a second, if they are %s", async (_, keyOf) => {
  // 10,000 rows are within their retention.
  expect((await play(40, 1_000, keyOf)).rows).toBeLessThan(15_000);
});

test("continues after a page that it can't purge", async () => {
  expect((await play(40, 1_000, ascending, ascending(0))).rows).toBeLessThan(20_000);
});

test("scans a small table no more often because its keys are busy", async () => {
  expect((await play(10, 10_000, (n) => ascending(n % 10))).scans).toBeLessThanOrEqual(10);
});

test("scans a page a second under light traffic, and pauses for a tenth of the retention at the end of the table", async () => {
  const advance = fakeClock();
  let scans = 0;
  const sweep = createSweeper({
    retentionMs: 100_000,
    readMetadata: async () => undefined,
    scan: async () => ({ keys: [], next: ++scans < 2 ? Buffer.from("next") : undefined }),
    purge: async () => undefined,
  });

  const counted: number[] = [];
  for (const ms of [999, 1, 999, 1, 9_999, 1]) {
    advance(ms);
    sweep("key", 1);
    await new Promise(setImmediate);
    counted.push(scans);
  }
  expect(counted).toEqual([0, 1, 1, 2, 2, 3]);
});

test.each([
  ["ql1 d.c0ffee 30000 0 ? - 0 0", 1],
  ["ql2 d.c0ffee", 0],
])("only purges a table whose format it knows (%s)", async (metadata, purges) => {
  const advance = fakeClock();
  const purge = vi.fn(async () => undefined);
  const sweep = createSweeper({
    retentionMs: RETENTION_MS,
    readMetadata: async () => metadata,
    scan: async () => ({ keys: [Buffer.from("expired")], next: undefined }),
    purge,
  });

  advance(1_000);
  sweep("key", 1);
  await new Promise(setImmediate);
  expect(purge).toHaveBeenCalledTimes(purges);
});
