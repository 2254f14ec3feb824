/** A store may read its clock before the records, and its client may be paused in between. */
import { expect, test } from "vitest";
import type { Backend } from "../../../../src/index.js";
import { openSession } from "../../../../src/core/session/session.js";
import { changed } from "../../../support/vitest/changed.js";
import { ANY_DEPLOYMENT, deploymentOf, startedStage, type Stage } from "../locker/stage.js";

const PAUSE_MS = 65_000;

/** A session whose first read has the clock of this moment, and the records of a later one. */
async function pausedSession({ memoryBackends, time }: Stage) {
  const backend = memoryBackends[0] as Backend;
  const deployment = deploymentOf(memoryBackends);
  const store = backend.open(deployment);
  const { now, wall } = await store.read([], { mayLockForMs: undefined });
  await time.advance(PAUSE_MS);

  const oldClocks = [{ now, wall }];
  const read: typeof store.read = async (...args) => ({ ...(await store.read(...args)), ...oldClocks.pop() });
  return openSession({ ...backend, open: () => changed(store, { read, fast: undefined }) }, deployment);
}

test("a paused rival doesn't shorten a lock", async () => {
  const { stage, locker } = await startedStage({ n: 1 });
  const rival = await pausedSession(stage);
  const lease = await stage.wait(locker.acquire("key", { ttlMs: 60_000, keepAlive: false }));

  expect((await rival.acquire({ key: "key", owner: "rival", ttlMs: 1_000, proposal: 1n })).kind).toBe("held");
  expect((await stage.session(0).inspect("key")).lock?.remainingMs).toBeGreaterThan(lease.remainingMs);
});

test("a paused client doesn't shorten a quarantine", async () => {
  const { stage } = await startedStage({ n: 1 });
  const paused = await pausedSession(stage);
  await stage.session(0).quarantine();

  await paused.status();
  expect(await stage.session(0).status()).toMatchObject({ remainingMs: ANY_DEPLOYMENT.quarantineMs });
});
