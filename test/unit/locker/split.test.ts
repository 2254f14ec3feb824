/** If several calls that don't wait split the votes, one of them still wins. */
import { expect, it } from "vitest";
import { startedClient, startedStage } from "./stage.js";

it("a vote that stays split is reported as contention, not as a held lock", async () => {
  const { stage, locker } = await startedStage();
  // A dead process has one vote; another backend cannot be reached.
  await stage.session(0).acquire({ key: "job", owner: "dead", ttlMs: 60_000, proposal: 1n });
  const client = await startedClient(stage);
  client.links[1]?.kill();
  const refusal = await stage.wait(client.locker.tryAcquire("job"));
  expect(refusal).toMatchObject({ acquired: false, reason: "contended", error: { code: "LOCK_HELD" } });
  if (!refusal.acquired) expect(refusal.error.message).toContain('lock "job" is contended');
  expect((await stage.wait(locker.tryAcquire("job"))).acquired).toBe(true);
});
