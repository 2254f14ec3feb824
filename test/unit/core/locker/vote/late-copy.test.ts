/** When a lock that only a quorum has granted reaches the other backends. */
import { describe, expect, test } from "vitest";
import { createStage } from "../stage.js";
import { holding } from "./hedging-client.js";

describe("a lock that hasn't been copied yet", () => {
  test("is copied within 20 ms if the restart guard is off", async () => {
    expect((await holding(createStage(), { restartGuard: "off" })).copies).toBe(3);
  });

  test("is copied within 20 ms if even one of its voters is durable, since no quarantine follows its restart", async () => {
    const copies: number[] = [];
    for (const durable of [0, 1, 2]) {
      const stage = createStage();
      for (const [i, backend] of stage.memoryBackends.entries())
        Object.assign(backend, { capabilities: { ...backend.capabilities, durable: i === durable } });
      copies.push((await holding(stage)).copies);
    }
    // In one of the three, the durable backend is the one that wasn't asked.
    expect(copies.toSorted((a, b) => a - b)).toEqual([2, 3, 3]);
  });

  test("is copied within 20 ms if its lease is short", async () => {
    expect((await holding(createStage(), { ttlMs: 4_999 })).copies).toBe(3);
  });
});
