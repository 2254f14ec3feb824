/** A write that the server is holding up. */
import { expect } from "vitest";
import { mongodb } from "../../../../src/backends/mongodb.js";
import { acquire, ALICE, checkFault, grant, putInService, timed } from "../../../support/kit.js";
import { adminCommand } from "../../../support/servers/mongodb-replica-set.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { backendOn, test, type Document } from "./kit.js";

await describeWithServer("mongodb-8", "a write to MongoDB", () => {
  test("keeps its connection while the journal is stalled", async ({ mongoServer, client, session }) => {
    const server = await mongoServer("mongodb-8", { args: ["--setParameter", "enableTestCommands=1"] });
    const opened = session(mongodb(client(server)));
    await putInService(opened);
    await grant(opened, "before");
    const journal = (mode: string) =>
      adminCommand(server, { configureFailPoint: "pauseJournalFlusherBeforeFlush", mode });
    const admin = client(server).db("admin");
    const questions = async (): Promise<number> =>
      (await admin.command({ serverStatus: 1 }))["metrics"].commands.currentOp.total as number;

    await journal("alwaysOn");
    const stalled = acquire(opened, "stalled", { ttlMs: 15_000 });
    await expect.poll(questions, { timeout: 20_000 }).toBeGreaterThan(1);
    await journal("off");
    expect((await stalled).kind).toBe("granted");
  });

  test("is given up soon if it waits for another transaction's document", async ({
    replicaSet,
    client,
    session,
  }) => {
    const set = await replicaSet("mongodb-8", [{}]);
    const own = client(await set.primary());
    const opened = session(backendOn(own, { database: "locks" }));
    await putInService(opened);
    await grant(opened, "k").then(() => opened.release("k", ALICE));

    const transaction = own.startSession();
    transaction.startTransaction();
    const documents = own.db("locks").collection<Document>("locks");
    const changed = await documents.updateOne(
      { _id: "k" },
      { $set: { text: "by hand" } },
      { session: transaction },
    );
    expect(changed.modifiedCount).toBe(1);

    const { error, ms } = await timed(acquire(opened, "k"));
    checkFault(error, "BACKEND_TIMEOUT");
    expect(ms).toBeLessThan(8_000);
    await transaction.endSession();
  });
});
