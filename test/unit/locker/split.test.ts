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

// This is how cron starts `quorum-lock run`: new processes, which don't know yet how fast each backend replies.
const NEW_CALLERS = [1_000, 3_000, 30_000].flatMap((ttlMs) =>
  [0, 300, 1_500].flatMap((waitMs) => [2, 5].map((callers) => ({ ttlMs, waitMs, callers }))),
);

it.each(NEW_CALLERS)(
  "one of $callers new processes wins a split vote while a backend hangs (ttlMs $ttlMs, waitMs $waitMs)",
  async ({ ttlMs, waitMs, callers }) => {
    const seedsWithoutWinner = [];
    for (let seed = 1; seed <= 20; seed++) {
      const { stage } = await startedStage({ seed });
      const calls = Array.from({ length: callers }, (_, i) => {
        const { locker, links } = stage.client();
        // Half of the callers reach A first, and the others reach B first.
        links[i % 2]?.setDelay({ toMs: [1, 2], backMs: [1, 2] });
        links[1 - (i % 2)]?.setDelay({ toMs: [4, 5], backMs: [4, 5] });
        links[2]?.hang();
        return locker.acquire("job", { ttlMs, waitMs });
      });

      const results = await stage.wait(Promise.allSettled(calls));
      if (!results.some(({ status }) => status === "fulfilled")) seedsWithoutWinner.push(seed);
    }
    expect(seedsWithoutWinner).toEqual([]);
  },
);
