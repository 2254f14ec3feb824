import { expect, test } from "vitest";
import { memory } from "../../../../../src/backends/memory.js";
import { createLocker, type Locker } from "../../../../../src/index.js";
import { internalsOf } from "../../../../../src/core/locker/internals.js";
import { startedStage } from "../stage.js";

const KEYS = 600;
const REPORTS = 8;

/** Each read resolves to true if its answer is right, given that only the key "0" is held. */
function askMany(locker: Locker): { keys: Promise<boolean[]>; reports: Promise<boolean[]> } {
  const inspect = async (i: number): Promise<boolean> =>
    (await locker.admin.inspect(`${i}`)).state === (i === 0 ? "held" : "free");
  const list = async (): Promise<boolean> => {
    const listing = locker.admin.list({ prefix: "0" });
    const keys = [];
    for await (const { key } of listing) keys.push(key);
    return keys.join() === "0" && listing.coverage.complete;
  };
  const isLocked = async (i: number): Promise<boolean> => (await locker.isLocked(`${i}`)) === (i === 0);
  return {
    reports: Promise.all(Array.from({ length: REPORTS }, (_, i) => [inspect(i), list()]).flat()),
    keys: Promise.all(Array.from({ length: KEYS }, (_, i) => isLocked(i))),
  };
}

test("a burst has few requests in flight, even on a backend that the quorum doesn't wait for", async () => {
  const { stage, locker, links, events } = await startedStage({ ttlMs: 10_000 });
  await stage.wait(locker.acquire("0"));
  links.forEach((link, i) => link.setDelay({ toMs: i === 2 ? [150, 150] : [1, 1], backMs: [1, 1] }));

  const { keys, reports } = askMany(locker);
  let mostInFlight = 0;
  for (let ms = 0; ms < 300; ms += 10) {
    await stage.time.advance(10);
    mostInFlight = Math.max(
      mostInFlight,
      ...internalsOf(locker).context.endpoints.map(({ pace }) => pace.inFlight),
    );
  }
  expect(mostInFlight).toBeLessThan(320);
  expect([...(await stage.wait(keys)), ...(await stage.wait(reports))]).not.toContain(false);
  expect(events("backendError")).toEqual([]);
});

test("the time in the queue doesn't count towards a timeout", async () => {
  const { stage, locker, links } = await startedStage({ n: 1, ttlMs: 2_000 });
  await stage.wait(locker.acquire("0"));
  links[0]?.setDelay({ toMs: [100, 100], backMs: [100, 100] });
  const { keys, reports } = askMany(locker);
  expect(await stage.lasting(keys)).toBeGreaterThan(2_000);
  expect([...(await keys), ...(await stage.wait(reports))]).not.toContain(false);
});

test("a read about one key overtakes the reports", async () => {
  const { stage, locker, links } = await startedStage({ n: 1 });
  links[0]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
  const reports = Promise.all(Array.from({ length: REPORTS }, () => locker.admin.inspect("k")));
  await stage.time.advance(1);
  expect(await stage.lasting(locker.isLocked("k"))).toBeLessThan(25);
  await stage.wait(reports);
});

test("a hung minority costs all reports one timeout together, and the other reads none", async () => {
  const { stage, locker, links } = await startedStage({ ttlMs: 10_000 });
  await stage.wait(locker.acquire("0"));
  links[2]?.hang();
  const { keys, reports } = askMany(locker);
  expect(await stage.lasting(keys)).toBeLessThan(100);
  expect(await stage.lasting(reports)).toBeLessThan(2_500);
  expect([...(await keys), ...(await reports)]).not.toContain(false);
});

test("a hung majority fails the whole queue after one timeout, and later reads ask again", async () => {
  const { stage, locker, links } = await startedStage({ ttlMs: 10_000 });
  for (const link of links) link.hang();
  const codes = Promise.all(
    Array.from({ length: KEYS }, () => locker.isLocked("k").catch((error: { code: string }) => error.code)),
  );
  expect(await stage.lasting(codes)).toBeLessThan(2_500);
  expect(new Set(await codes)).toEqual(new Set(["NO_QUORUM"]));

  for (const link of links) link.resume();
  expect(await stage.wait(locker.isLocked("k"))).toBe(false);
});

// In real time, because virtual time stands still while the process is busy.
test("a queue on a backend that needs no I/O lets timers run", async () => {
  await using locker = createLocker({ backends: [memory()] });
  const controller = new AbortController();
  const { signal } = controller;
  const first = locker.admin.inspect("k").then(() => setTimeout(() => controller.abort(), 1));
  const others = Array.from({ length: 500 }, () => locker.admin.inspect("k", { signal }));
  await first;
  expect((await Promise.allSettled(others)).at(-1)).toMatchObject({ reason: { code: "ABORTED" } });
});
