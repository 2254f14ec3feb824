/** The races that only memcached has, because it undoes writes and trusts a CAS id on one connection only. */
import { expect, onTestFinished, vi } from "vitest";
import { Connection } from "../../../../src/backends/memcached/connection.js";
import { lockWrite } from "../../../../src/core/store/records.js";
import { readKey, swapKey } from "../../../../src/testing/conformance/one-record.js";
import { ALICE, BOB, eventually, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { contentsOf, lockedBy, released, testOnOwnServer, TO_INSPECT, write } from "../every/scene.js";
import { freshPlace, storesOf } from "../every/store.js";

const [kind = expect.fail("there is no memcached")] = await storesOf(["memcached"]);

await describeWithServer("memcached-1.6.38", "races", () => {
  const test = testOnOwnServer(kind);

  test.for(["new", "released"])(
    "a late undo keeps the lock that a rival has since put on a %s key",
    async (state, { scene: { store, session } }) => {
      const key = freshPlace();
      if (state === "released") await write(store, [key], (seen) => released(lockedBy(BOB)(seen, 0)));
      const seen = await readKey(store, key, TO_INSPECT);
      await session.quarantine();
      await readKey(store, key, TO_INSPECT);

      // From here on, only the undo sends a single request.
      const send = vi.spyOn(Connection.prototype, "send").mockImplementationOnce(async function (
        this: Connection,
        undo,
      ) {
        await write(store, [key], lockedBy(BOB));
        return this.send(undo);
      });
      onTestFinished(() => send.mockRestore());

      expect(await swapKey(store, key, lockedBy(ALICE)(seen, 0), { seen, underMetadata: true })).toBe(
        "conflict",
      );
      expect(await contentsOf(store, [key])).toMatchObject([{ owner: BOB }]);
    },
  );

  test("a batch conflicts if one of its reads is from before a restart", async ({
    scene: { server, store, session },
  }) => {
    const early = await readKey(store, "early", TO_INSPECT);
    await server.restart("lost");
    await eventually("in service", () => putInService(session));
    const seen = await readKey(store, "late", TO_INSPECT);

    const writes = [
      lockWrite("late", lockedBy(ALICE)(seen, 0), seen),
      lockWrite("early", lockedBy(ALICE)(early, 0), early),
    ] as const;
    expect(await store.write(writes, { seen, underMetadata: true })).toEqual(["conflict", "conflict"]);
  });
});
