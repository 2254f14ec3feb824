/** When a lock that only a quorum has granted reaches the other backends. */
import { describe, expect, test } from "vitest";
import { createStage } from "../stage.js";
import { hedgingClient, holding } from "./hedging-client.js";

/** Which backends have a lock after 20 ms, if the last one is volatile, and slow enough to be spared. */
async function holdersBesideSlowBackend(servers: {
  readonly durable: readonly number[];
}): Promise<boolean[]> {
  const stage = createStage(servers);
  const { locker, links } = await hedgingClient(stage, { fanOut: "auto", ttlMs: 5_000 });
  links[2]?.setDelay({ toMs: [10, 10], backMs: [10, 10] });
  // The first attempt of each second asks all backends, and so measures them.
  for (let second = 0; second < 5; second++) {
    await stage.time.advance(1_000);
    await stage.wait(locker.withLock("(all)", () => stage.time.sleep(50)));
  }

  await stage.wait(locker.acquire("key"));
  await stage.time.advance(20);
  return (await stage.owners("key")).map(Boolean);
}

describe("a lock that hasn't been copied yet", () => {
  test("is copied within 20 ms if the restart guard is off", async () => {
    expect((await holding(createStage(), { restartGuard: "off" })).copies).toBe(3);
  });

  test("is copied within 20 ms if even one of its voters is durable, since no quarantine follows its restart", async () => {
    expect(await holdersBesideSlowBackend({ durable: [] })).toEqual([true, true, false]);
    expect(await holdersBesideSlowBackend({ durable: [0] })).toEqual([true, true, true]);
  });

  test("isn't copied so soon if the durable backend can be spared", async () => {
    for (const durable of [0, 1, 2])
      expect((await holding(createStage({ durable: [durable] }))).copies).toBe(2);
  });

  test("is copied within 20 ms if its lease is short", async () => {
    expect((await holding(createStage(), { ttlMs: 4_999 })).copies).toBe(3);
  });
});
