/** A failover rolls back whatever only the primary has, so nothing may depend on that. */
import { MongoClient } from "mongodb";
import { afterAll, beforeAll, expect } from "vitest";
import { mongodb } from "../../../../src/backends/mongodb.js";
import { readKey } from "../../../../src/testing/conformance/one-record.js";
import { acquire, DEPLOYMENT, eventually, putInService, timed } from "../../../support/kit.js";
import {
  adminCommand,
  startReplicaSet,
  type ReplicaSet,
} from "../../../support/servers/mongodb-replica-set.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { test } from "./kit.js";

const PRIMARY_ONLY = { writeConcern: { w: 1, j: true } } as const;

await describeWithServer("mongodb-8", "a primary whose secondary has stopped replicating", () => {
  let set: ReplicaSet;
  let theirs: MongoClient;
  beforeAll(async () => {
    set = await startReplicaSet(
      "mongodb-8",
      [{}, { priority: 0 }],
      ["--setParameter", "enableTestCommands=1"],
    );
    theirs = new MongoClient(set.url);
  });
  afterAll(async () => {
    await theirs?.close();
    await set?.stop();
  });

  const locksIn = (database: string) =>
    theirs.db(database).collection<{ _id: string | { ql: string } }>("locks");
  const setStopped = (mode: "alwaysOn" | "off"): Promise<unknown> =>
    adminCommand(set.members[1] ?? expect.fail("no secondary"), {
      configureFailPoint: "stopReplProducer",
      mode,
    });

  test("grants no lock", async ({ session, after }) => {
    const opened = session(mongodb(theirs, { database: "grants" }));
    await putInService(opened);
    await setStopped("alwaysOn");
    after(() => setStopped("off"));

    let kind: string | undefined;
    const acquiring = timed(acquire(opened, "k").then((reply) => (kind = reply.kind)));
    await eventually(
      "the primary has it",
      async () => (await locksIn("grants").findOne({ _id: "k" })) !== null,
    );
    // By the end of this write, the journal has the lock too.
    await locksIn("grants").insertOne({ _id: "later" }, PRIMARY_ONLY);
    await locksIn("grants").findOne({ _id: "later" });
    expect(kind).toBeUndefined();

    await setStopped("off");
    await acquiring;
  });

  test("shows neither a lock record nor a metadata record that only it has", async ({ session, after }) => {
    const backend = mongodb(theirs, { database: "reads" });
    await putInService(session(backend));
    const store = backend.open(DEPLOYMENT);
    after(() => store.close());
    const { metadata } = await readKey(store, "k", { mayLockForMs: 1_000 });
    await setStopped("alwaysOn");
    after(() => setStopped("off"));

    const change = { $set: { v: "unreplicated", text: "unreplicated" } };
    for (const _id of ["report", { ql: "meta" }]) {
      await locksIn("reads").updateOne({ _id }, change, { ...PRIMARY_ONLY, upsert: true });
    }

    expect((await readKey(store, "report", { mayLockForMs: undefined })).key).toBeUndefined();
    expect((await readKey(store, "k", { mayLockForMs: 1_000 })).metadata).toEqual(metadata);
  });

  // This comes last, because it leaves the replica set without a primary.
  test("keeps its connection until it steps down, and the next dial waits for an election", async ({
    after,
  }) => {
    let isInMaintenance = false;
    class Watching extends MongoClient {
      override connect(): Promise<this> {
        this.on(
          "serverDescriptionChanged",
          ({ newDescription }) => (isInMaintenance ||= newDescription.type === "RSOther"),
        );
        return super.connect();
      }
    }
    const store = mongodb(new Watching(set.url)).open(DEPLOYMENT);
    after(() => store.close());
    const state = () => store.connectivity?.state();
    await eventually("it is connected", () => store.checkHealth());

    await adminCommand(set.members[1] ?? expect.fail("no secondary"), { replSetMaintenance: true });
    await eventually("the driver has noticed", async () => isInMaintenance);
    expect(state()?.kind).toBe("open");

    // Without a primary, closing a client would take half a minute.
    await theirs.close();
    await adminCommand(set.members[0] ?? expect.fail("no primary"), { replSetStepDown: 60, force: true });
    await eventually("it waits for the election", async () => {
      store.connectivity?.connect();
      return state()?.kind === "dialing";
    });
  });
});
