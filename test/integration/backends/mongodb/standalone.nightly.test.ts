/** A MongoDB without a replica set. */
import { expect } from "vitest";
import { EMPTY_RECORD } from "../../../../src/core/protocol/lock-record.js";
import { mongodb } from "../../../../src/backends/mongodb.js";
import { acquire, ALICE, DEPLOYMENT, expectFault, grant, putInService } from "../../../support/kit.js";
import { adminCommand } from "../../../support/servers/mongodb-replica-set.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { lockWrite } from "../../../../src/core/store/records.js";
import { test } from "./kit.js";

/** The server also refuses to say what it is working on, so that the stalled writes are abandoned. */
async function stallJournal(server: { readonly url: string }): Promise<void> {
  const data = { failCommands: ["currentOp"], errorCode: 13 };
  await adminCommand(server, { configureFailPoint: "failCommand", mode: "alwaysOn", data });
  await adminCommand(server, { configureFailPoint: "pauseJournalFlusherBeforeFlush", mode: "alwaysOn" });
}

await describeWithServer("mongodb-8", "a standalone MongoDB", () => {
  test("confirms nothing while its journal is stalled, not even to a retry that finds its own write", async ({
    mongoServer,
    client,
    session,
  }) => {
    const server = await mongoServer("mongodb-8", { args: ["--setParameter", "enableTestCommands=1"] });
    const opened = session(mongodb(client(server)));
    await putInService(opened);
    await grant(opened, "k");
    await opened.release("k", ALICE);

    await stallJournal(server);

    for (const request of [
      () => acquire(opened, "k", { ttlMs: 60_000 }),
      () => opened.raiseCounter("other", 7n),
    ]) {
      await expectFault(request(), "BACKEND_TIMEOUT");
      await expectFault(request(), "BACKEND_TIMEOUT");
    }
    expect((await opened.inspect("k")).lock?.owner, "the write is visible, but not on disk").toBe(ALICE);
  });

  test("releases without waiting for its journal, but waits for it with a long lock or a forced release", async ({
    mongoServer,
    client,
    session,
  }) => {
    const server = await mongoServer("mongodb-8", { args: ["--setParameter", "enableTestCommands=1"] });
    const opened = session(mongodb(client(server)));
    await putInService(opened);
    await Promise.all(["a", "b", "c", "forced"].map((key) => grant(opened, key)));
    const long = ALICE.replace(/^\w+/, "$&~120000");
    await grant(opened, "long", { owner: long, ttlMs: 120_000 });

    await stallJournal(server);

    expect(await opened.release("a", ALICE)).toBe("released");
    expect(await Promise.all(["b", "c"].map((key) => opened.release(key, ALICE)))).toEqual([
      "released",
      "released",
    ]);
    await expectFault(opened.release("long", long), "BACKEND_TIMEOUT");
    await expectFault(opened.forceRelease("forced"), "BACKEND_TIMEOUT");
  });

  test("gives a full batch longer than a single write before it abandons the connection", async ({
    mongoServer,
    client,
    session,
    after,
  }) => {
    const server = await mongoServer("mongodb-8", { args: ["--setParameter", "enableTestCommands=1"] });
    const backend = mongodb(client(server));
    await putInService(session(backend));
    const store = backend.open(DEPLOYMENT);
    after(() => store.close());
    const seen = await store.read([], { mayLockForMs: undefined });
    const condition = { seen, underMetadata: true };
    const writeOf = (n: number) => lockWrite(`k${n}`, EMPTY_RECORD, seen);
    const writes = [writeOf(63), ...Array.from({ length: 63 }, (_, n) => writeOf(n))] as const;
    await stallJournal(server);

    const sentAt = performance.now();
    await expectFault(store.write(writes, condition), "BACKEND_TIMEOUT");
    // These keys are new, so each takes two statements.
    expect(performance.now() - sentAt).toBeGreaterThan(7_000);
  });
});
