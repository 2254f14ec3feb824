/** A spared backend is only asked if it can help, and never blamed for being asked late. */
import { expect, test } from "vitest";
import { internalsOf } from "../../../../../src/core/locker/internals.js";
import { createStage } from "../stage.js";
import { hedgingClient } from "./hedging-client.js";

const [VOTER, OTHER_VOTER, SPARED] = [0, 1, 2];

async function sparingClient() {
  const stage = createStage({ durable: [SPARED] });
  const client = await hedgingClient(stage, { fanOut: "auto", ttlMs: 10_000 });
  const acquires = (): number => client.links[SPARED]?.calls.acquire ?? 0;
  const before = acquires();
  return { stage, ...client, timesAsked: (): number => acquires() - before };
}

test("isn't asked once both voters have failed", async () => {
  const { stage, locker, links, timesAsked } = await sparingClient();
  for (const index of [VOTER, OTHER_VOTER]) links[index]?.kill();
  expect((await stage.error(locker.tryAcquire("key"))).code).toBe("NO_QUORUM");
  expect(timesAsked()).toBe(0);
});

test("isn't asked after a stall that has outlasted the lease", async () => {
  const { stage, locker, links, process, timesAsked } = await sparingClient();
  links[VOTER]?.hang();
  const trying = locker.tryAcquire("key");
  await stage.time.advance(0.5);
  process.stall(11_000);
  await stage.error(trying);
  expect(timesAsked()).toBe(0);
});

test("is asked if only its vote can tell a held key from an outage", async () => {
  const { stage, locker, links, events } = await sparingClient();
  await stage.wait(stage.client({ ttlMs: 10_000 }).locker.acquire("key"));
  links[VOTER]?.kill();
  expect(await stage.wait(locker.tryAcquire("key"))).toBeUndefined();
  expect(events("acquireFailed")).toMatchObject([{ attempts: 1 }]);
});

test.each([-30, -10, 100, 10_000])(
  "isn't blamed for a stall of the time limit and %i ms",
  async (extraMs) => {
    const { stage, locker, links, process } = await sparingClient();
    const { context } = internalsOf(locker);
    links[VOTER]?.hang();
    links[SPARED]?.setDelay({ toMs: [100, 100], backMs: [100, 100] });
    const acquiring = locker.acquire("key", { waitMs: 30_000 });
    await stage.time.advance(0.5);
    process.stall(context.timeLimitMs(Infinity) + extraMs);
    await stage.wait(acquiring);
    await stage.time.advance(5_000);

    const haveFailed = context.endpoints.map(({ health }) => health.latest !== undefined);
    expect(haveFailed).toEqual([true, false, false]);
  },
);
