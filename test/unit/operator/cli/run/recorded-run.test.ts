/** The record that tells a failed run from a live or successful one. */
import { expect, test } from "vitest";
import { findLocks } from "../../../../../src/operator/diagnosis/lock-summary.js";
import { startedClient, startedStage, type Stage } from "../../../core/locker/stage.js";
import { recordKeyOn, RUN_OPTIONS, startedRun } from "./started-run.js";

test.each(["succeeds", "fails"])("a run that outlives its record in an outage, and then %s", async (end) => {
  const { stage, links, run, held, looksFailed } = await startedRun();
  for (const link of links) link.kill();
  await stage.time.advance(7_000);
  for (const link of links) link.revive();
  await stage.time.advance(2_000);
  expect([held.lease.signal.aborted, await looksFailed()]).toEqual([false, false]);

  if (end === "succeeds") expect(await stage.wait(run.recordSuccess())).toBe(true);
  await stage.wait(Promise.all([held.release({ hasStarted: true }), run.end()]));
  await stage.time.advance(60_000);
  expect(await looksFailed()).toBe(end === "fails");
});

test("one record of a success outweighs the servers that only have the hold", async () => {
  const { stage, run, held, looksFailed } = await startedRun();
  await stage.wait(run.recordSuccess());
  await stage.wait(held.release({ hasStarted: true }));
  const recordKey = await recordKeyOn(stage);
  for (const i of [0, 1]) await stage.wait(stage.session(i).forceRelease(recordKey));
  expect((await stage.owners(recordKey)).map(Boolean)).toEqual([false, false, true]);
  expect(await looksFailed()).toBe(false);
});

/** What `list` shows of each key. */
async function jobsOn(stage: Stage): Promise<readonly string[]> {
  const { locker } = await startedClient(stage, RUN_OPTIONS);
  const { reports } = await stage.wait(findLocks(locker, {}));
  return reports.map(({ key, job }) => `${key} ${job}`);
}

test.each(["finished", "failed"])(
  "a run is listed as running, and as %s until its hold ends",
  async (end) => {
    const { stage, run, held } = await startedRun();
    expect(await jobsOn(stage)).toEqual(["k running"]);

    if (end === "finished") await stage.wait(run.recordSuccess());
    await stage.wait(Promise.all([held.release({ hasStarted: true }), run.end()]));
    expect(await jobsOn(stage)).toEqual([`k ${end}`]);
    await stage.time.advance(595_000);
    expect(await jobsOn(stage)).toEqual([`k ${end}`]);
  },
);

test("a run that outlasts its hold is still listed as running", async () => {
  const { stage } = await startedRun();
  await stage.time.advance(595_000);
  for (let i = 0; i < 12; i++) {
    await stage.time.advance(1_000);
    expect(await jobsOn(stage)).toEqual(["k running"]);
  }
});

test("a run that has succeeded after its hold is listed as finished, although its lock is still long", async () => {
  const { stage, run } = await startedRun({ minHoldMs: 2_000, ttlMs: 600_000 });
  await stage.time.advance(5_000);
  expect(await jobsOn(stage)).toEqual(["k running"]);
  await stage.wait(run.recordSuccess());
  expect(await jobsOn(stage)).toEqual(["k finished"]);
});

test.each(["returns", "throws", "dies", "goes on"])(
  "nothing is claimed about a callback that %s, which has no record",
  async (end) => {
    const { stage, locker, links } = await startedStage(RUN_OPTIONS);
    const work = async (): Promise<void> => {
      await stage.time.sleep(end === "returns" || end === "throws" ? 10_000 : 700_000);
      if (end === "throws") throw new Error("failed");
    };
    void locker.tryWithLock("k", { minHoldMs: 600_000 }, work).catch(() => undefined);
    await stage.wait(locker.acquire("plain", { ttlMs: 600_000, keepAlive: false }));
    await stage.time.advance(5_000);
    const { keys } = await stage.wait(
      stage.session(0).list({ prefix: "quorum-lock#run", cursor: undefined, pageSize: 10 }),
    );
    expect(keys).toEqual([]);

    if (end === "dies") for (const link of links) link.kill();
    await stage.time.advance(590_000);
    expect((await jobsOn(stage)).toSorted()).toEqual(["k unknown", "plain undefined"]);
  },
);

test("a callback that outlasts its hold has an ordinary lock, whatever its TTL", async () => {
  const { stage, locker } = await startedStage(RUN_OPTIONS);
  const hang = (): Promise<never> => new Promise(() => undefined);
  void locker.tryWithLock("long", { minHoldMs: 10_000, ttlMs: 600_000 }, hang);
  void locker.tryWithLock("short", { minHoldMs: 10_000 }, hang);
  await stage.time.advance(9_000);
  expect((await jobsOn(stage)).toSorted()).toEqual(["long unknown", "short unknown"]);
  await stage.time.advance(1_000);
  expect((await jobsOn(stage)).toSorted()).toEqual(["long undefined", "short undefined"]);
});
