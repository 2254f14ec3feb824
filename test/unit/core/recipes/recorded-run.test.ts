/** The record that tells a failed run from a live or successful one. */
import { expect, test } from "vitest";
import { internalsOf } from "../../../../src/core/locker/hold/internals.js";
import { resolveTryWithLock } from "../../../../src/core/options/calls.js";
import { runIdOf } from "../../../../src/core/protocol/owner.js";
import { findFailedRun, RecordedRun } from "../../../../src/core/recipes/recorded-run.js";
import { startedClient, startedStage } from "../locker/stage.js";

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
