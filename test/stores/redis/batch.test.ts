/**
 * The operations of one turn of the event loop share script calls, and each has the same effect as it would
 * alone.
 */
import { describe, expect } from "vitest";
import { describeWithServer } from "../../tools/servers/needs.js";
import { acquire, ALICE, test } from "../../tools/kit.js";
import { describeBatches } from "./batch.cases.js";

await describeBatches("redis-7");

await describeWithServer("redis-7", "operations of one turn", () => {
  describe("keep their order", () => {
    test("a release right after its acquire leaves no lock", async ({ server, inService }) => {
      const session = await inService(await server());
      for (let round = 0; round < 20; round++) {
        const granted = acquire(session, "k");
        const released = session.release("k", ALICE);
        expect((await granted).kind).toBe("granted");
        expect(await released).toBe("released");
        expect((await session.inspect("k")).lock).toBeUndefined();
      }
    });

    test("an inspect does not overtake an earlier acquire", async ({ server, inService }) => {
      const session = await inService(await server());
      const granted = [acquire(session, "k"), acquire(session, "l")];
      const found = session.inspect("l");
      await Promise.all(granted);
      expect((await found).lock?.owner).toBe(ALICE);
    });
  });
});
