/** The record that tells a failed run from a live or successful one. */
import { expect, test } from "vitest";
import { internalsOf } from "../../../../src/core/locker/internals.js";
import { resolveTryWithLock } from "../../../../src/core/options/calls.js";
import { runIdOf } from "../../../../src/core/protocol/owner.js";
import { findFailedRun, RecordedRun } from "../../../../src/core/recipes/recorded-run.js";
import { findLocks } from "../../../../src/operator/diagnosis/lock-summary.js";
import { startedClient, startedStage, type Stage } from "../locker/stage.js";

const OPTIONS = { ttlMs: 5_000, maxValidityMs: 30_000 };

async function startedRun() {
  const { stage, locker, links } = await startedStage(OPTIONS);
  const internals = internalsOf(locker);
  const options = resolveTryWithLock({ minHoldMs: 600_000 }, internals.core.resolved);
  const run = new RecordedRun(internals, ["k"], options);
  const held = await stage.wait(run.start());
  const { core } = internalsOf((await startedClient(stage, OPTIONS)).locker);
  const looksFailed = async (): Promise<boolean> =>
    (await stage.wait(findFailedRun(core, "k"))) !== undefined;
  return { stage, links, run, held, looksFailed };
}

test.each(["succeeds", "fails"])("a run that outlives its record in an outage, and then %s", async (end) => {
  const { stage, links, run, held, looksFailed } = await startedRun();
  for (const link of links) link.kill();
  await stage.time.advance(7_000);
  for (const link of links) link.revive();
  await stage.time.advance(2_000);
  expect([held.leases[0]?.signal.aborted, await looksFailed()]).toEqual([false, false]);

  if (end === "succeeds") expect(await stage.wait(run.recordSuccess())).toBe(true);
  await stage.wait(Promise.all([held.release(), run.end()]));
  await stage.time.advance(60_000);
  expect(await looksFailed()).toBe(end === "fails");
});

test("one record of a success outweighs the servers that only have the hold", async () => {
  const { stage, run, held, looksFailed } = await startedRun();
  await stage.wait(run.recordSuccess());
  await stage.wait(held.release());
  const recordKey = `quorum-lock#run-${runIdOf((await stage.owners("k"))[0] ?? "")}`;
  for (const i of [0, 1]) await stage.wait(stage.session(i).forceRelease(recordKey));
  expect((await stage.owners(recordKey)).map(Boolean)).toEqual([false, false, true]);
  expect(await looksFailed()).toBe(false);
});

/** What `list` shows of each key. */
async function jobsOn(stage: Stage): Promise<readonly string[]> {
  const { locker } = await startedClient(stage, OPTIONS);
  const { reports } = await stage.wait(findLocks(locker, {}));
  return reports.map(({ key, job }) => `${key} ${job}`);
}

test.each(["finished", "failed"])(
  "a run is listed as running, and as %s until its hold ends",
  async (end) => {
    const { stage, run, held } = await startedRun();
    expect(await jobsOn(stage)).toEqual(["k running"]);

    if (end === "finished") await stage.wait(run.recordSuccess());
    await stage.wait(Promise.all([held.release(), run.end()]));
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

test.each(["returns", "dies"])("a callback is listed as running until it %s", async (end) => {
  const { stage, locker, links } = await startedStage(OPTIONS);
  let finish!: () => void;
  const work = new Promise<void>((resolve) => (finish = resolve));
  const call = locker.tryWithLock(["k", "l"], { minHoldMs: 600_000 }, () => work);
  await stage.wait(locker.acquire("plain", { ttlMs: 600_000, keepAlive: false }));
  await stage.time.advance(20_000);
  expect((await jobsOn(stage)).toSorted()).toEqual(["k running", "l running", "plain undefined"]);

  if (end === "returns") {
    finish();
    await stage.wait(call);
  } else {
    for (const link of links) link.kill();
    await stage.time.advance(OPTIONS.ttlMs + 100);
  }
  expect((await jobsOn(stage)).toSorted()).toEqual(["k finished", "l finished", "plain undefined"]);
  const { core } = internalsOf((await startedClient(stage, OPTIONS)).locker);
  expect(await stage.wait(findFailedRun(core, "k"))).toBeUndefined();
});
