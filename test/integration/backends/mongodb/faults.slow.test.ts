/** Faults between a locker and MongoDB. Each gives a coded error in time that names backend and cause. */
import { Collection, Db, MongoClient } from "mongodb";
import { expect, vi } from "vitest";
import { mongodb } from "../../../../src/backends/mongodb.js";
import { faultOf, notConnected } from "../../../../src/backends/mongodb/faults.js";
import { describeError } from "../../../../src/core/errors/format.js";
import { acquire, ALICE, expectFault, grant, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { without } from "../../../support/without.js";
import { pendingWrites } from "../every/pending-writes.js";
import { backendOn, recordingClient, test } from "./kit.js";

await describeWithServer("mongodb-8", "the caller's client", () => {
  test("may hide its topology, and is then closed through its public method", async ({ place, session }) => {
    const open = new Set<MongoClient>();
    class Hiding extends MongoClient {
      constructor(url: string) {
        super(url);
        this.on("topologyOpening", () => open.add(this)).on("topologyClosed", () => open.delete(this));
        // The driver itself still needs its topology.
        Object.assign(this, {
          connect: this.connect.bind(this),
          db: this.db.bind(this),
          close: this.close.bind(this),
        });
        return without(this, "topology");
      }
    }
    const one = session(backendOn(new Hiding(`mongodb://127.0.0.1:${place.port}`), place));
    await putInService(one);
    await grant(one, "k");

    await one.close();
    await vi.waitUntil(() => open.size === 0, 10_000);
  });

  test("works with any settings, and is neither closed nor listened to", async ({
    place,
    client,
    session,
  }) => {
    const theirs = client(place, {
      promoteValues: false,
      promoteLongs: false,
      raw: true,
      ignoreUndefined: false,
      writeConcern: { w: 0 },
      readPreference: "secondary",
      readConcern: { level: "local" },
      retryWrites: true,
      maxPoolSize: 3,
    });
    const names = ["commandStarted", "close", "error", "serverDescriptionChanged"] as const;
    const listeners = (): readonly number[] => names.map((name) => theirs.listenerCount(name));
    const before = listeners();
    const backend = backendOn(theirs, place);
    const one = session(backend);
    const two = session(backend);
    await putInService(one);
    const fence = await grant(one, "k");
    expect(await one.inspect("k")).toMatchObject({ lock: { owner: ALICE, fence } });
    const app = theirs.db(place.database).collection<{ _id: number }>("app");
    const inserts = Array.from({ length: 20 }, (_, i) =>
      app.insertOne({ _id: i }, { writeConcern: { w: 1 } }),
    );
    const grants = await Promise.all(
      Array.from({ length: 20 }, (_, i) => acquire(i % 2 === 0 ? one : two, `k${i}`, { ttlMs: 60_000 })),
    );
    await Promise.all(inserts);
    expect(new Set(grants.map(({ kind }) => kind))).toEqual(new Set(["granted"]));
    expect(await one.list({ prefix: "k1", cursor: undefined, pageSize: 50 })).toMatchObject({
      keys: ["k1", "k10", "k11", "k12", "k13", "k14", "k15", "k16", "k17", "k18", "k19"],
    });
    await one.close();
    await grant(two, "still");
    await two.close();
    await expectFault(acquire(two, "k"), "BACKEND_NOT_CONNECTED", /closed/);
    expect(listeners()).toEqual(before);
    expect(await app.countDocuments({}, { promoteValues: true, raw: false })).toBe(20);
  });

  test("sends the adapter's read and write concerns whatever its settings are", async ({
    place,
    session,
  }) => {
    const sent: Readonly<Record<string, unknown>>[] = [];
    const settings = { writeConcern: { w: 0 }, readConcern: { level: "local" } } as const;
    const theirs = recordingClient(place, settings, ({ command }) => sent.push(command));
    const opened = session(backendOn(theirs, place));
    await putInService(opened);
    await grant(opened, "k");
    await opened.release("k", ALICE);
    const release = sent.at(-1);
    await opened.list({ prefix: "", cursor: undefined, pageSize: 9 });
    await opened.quarantine();
    const of = (...names: readonly string[]): readonly Readonly<Record<string, unknown>>[] =>
      sent.filter((command) => names.some((name) => name in command));
    expect(of("insert", "update").length).toBeGreaterThanOrEqual(5);
    expect(of("createIndexes")).toHaveLength(1);
    for (const command of of("createIndexes", "insert", "update")) {
      // This server is standalone. For a replica set, see replication.nightly.test.ts.
      expect(command["writeConcern"]).toEqual({ w: 1, j: command !== release });
    }
    expect(of("aggregate").length).toBeGreaterThanOrEqual(5);
    // Only the read of the acquire may see writes that aren't replicated yet.
    const levels = of("aggregate").map((command) => (command["readConcern"] as { level: string }).level);
    expect(levels.filter((level) => level !== "majority")).toEqual(["local"]);
  });

  test("works even if its driver hides the class of its connections", async ({ place, session }) => {
    class Opaque extends MongoClient {
      override async connect(): Promise<this> {
        const isProbe = this.options.hosts[0]?.socketPath !== undefined;
        return isProbe ? this : super.connect();
      }
    }
    const opened = session(backendOn(new Opaque(`mongodb://127.0.0.1:${place.port}`), place));
    await putInService(opened);
    expect((await acquire(opened, "k")).kind).toBe("granted");
  });

  test("the health check describes the server and changes nothing", async ({ place, client, session }) => {
    const opened = session(backendOn(client(place), place));
    const { server, wallMs, findings } = await opened.checkHealth();
    expect(server).toMatch(/^MongoDB \d+\./);
    expect(Math.abs((wallMs ?? 0) - Date.now())).toBeLessThan(5_000);
    expect(findings.map(({ topic, level }) => `${topic}: ${level}`)).toEqual(["version: good", "role: good"]);
    expect(await client(place).db(place.database).listCollections().toArray()).toEqual([]);
  });
});

await describeWithServer("mongodb-8", "errors of the driver and the server", () => {
  test("a wrong password is reported, not the broken connection that follows it", async ({
    place,
    client,
    session,
  }) => {
    const theirs = client(place, { auth: { username: "nobody", password: "wrong" } });
    await expectFault(acquire(session(mongodb(theirs)), "k"), "BACKEND_AUTH", /Authentication failed/);
  });

  test("a wrong replica set is reported without waiting for it", async ({ place, client, session }) => {
    const opened = session(mongodb(client(place, { replicaSet: "rs9" })));
    await expectFault(opened.status(), "BACKEND_NOT_CONNECTED", /not in the replica set rs9/);
  });

  test.for([
    ["alone", { errorCode: 13 }, "BACKEND_NO_PERMISSION"],
    ["batch", { errorCode: 13 }, "BACKEND_NO_PERMISSION"],
    ["batch", { closeConnection: true }, "BACKEND_DISCONNECTED"],
  ] as const)(
    "a write (%s) that meets %j fails with %s",
    async ([write, fault, code], { place, client, after }) => {
      const theirs = client(place);
      const writes = await pendingWrites(backendOn(theirs, place), after);
      const data = { failCommands: ["insert", "update"], ...fault };
      await theirs.db("admin").command({ configureFailPoint: "failCommand", mode: { times: 1 }, data });

      await expectFault(writes[write](), code);
    },
  );

  test("a batch that fails after its first write says so", async ({ place, client, session, after }) => {
    const theirs = client(place);
    const opened = session(backendOn(theirs, place));
    await putInService(opened);
    for (const key of ["a", "b"]) await grant(opened, key);
    const { a, b, batch } = await pendingWrites(backendOn(theirs, place), after);
    await theirs.db(place.database).command({ collMod: "locks", validator: { _id: "a" } });

    await expectFault(batch([b, a]), "BACKEND_REFUSED", /request failed/);
    await expectFault(batch([a, b]), "BACKEND_REFUSED", /failed midway/);
  });

  test("an imitation that ignores a lost metadata record grants nothing", async ({
    place,
    client,
    session,
    after,
  }) => {
    const opened = session(backendOn(client(place), place));
    await putInService(opened);
    const result = { matchedCount: 1, upsertedCount: 2, upsertedIds: { 0: "k", 1: { ql: "never" } } };
    const bulkWrite = vi.spyOn(Collection.prototype, "bulkWrite").mockResolvedValue(result as never);
    after(() => bulkWrite.mockRestore());

    await expectFault(acquire(opened, "k"), "BACKEND_REFUSED", /lost its metadata record/);
  });

  test("an imitation that reports no clock is refused", async ({ place, client, session, after }) => {
    const command = vi.spyOn(Db.prototype, "command").mockResolvedValue({ ok: 1 });
    after(() => command.mockRestore());

    await expectFault(session(backendOn(client(place), place)).status(), "BACKEND_UNSUPPORTED", /its clock/);
  });

  test.for([
    [18, "Authentication failed.", "wrong username or password (Authentication failed.)"],
    [
      13,
      'not authorized on app to execute command { aggregate: "locks", pipeline: [] }',
      "(not authorized on app to execute command aggregate)",
    ],
  ] as const)("error %i stays readable in a warning", ([code, message, text]) => {
    const error = Object.assign(new Error(message), { code });
    for (const convert of [faultOf, notConnected])
      expect(describeError(convert("b", error).message)).toContain(text);
  });

  test.for([
    [{ name: "MongoServerError", code: 18, message: "Authentication failed." }, "BACKEND_AUTH", "none"],
    [{ name: "MongoServerError", code: 13, message: "not authorized" }, "BACKEND_NO_PERMISSION", "none"],
    [{ name: "MongoServerError", code: 8000, message: "bad auth : failed" }, "BACKEND_AUTH", "none"],
    [
      { name: "MongoServerError", code: 8000, message: "user is not allowed to do action [insert]" },
      "BACKEND_NO_PERMISSION",
      "none",
    ],
    [
      { name: "MongoServerError", code: 8000, message: "you are over your space quota" },
      "BACKEND_OUT_OF_MEMORY",
      "unknown",
    ],
    [{ name: "MongoServerError", code: 8000, message: "not supported" }, "BACKEND_REFUSED", "unknown"],
    [{ name: "MongoServerError", code: 10_107, message: "not primary" }, "BACKEND_READONLY", "none"],
    [{ name: "MongoServerError", code: 189, message: "stepped down" }, "BACKEND_REFUSED", "unknown"],
    [{ name: "MongoWriteConcernError", code: 64, message: "waiting" }, "BACKEND_TIMEOUT", "unknown"],
    [{ name: "MongoNetworkError", message: "reset" }, "BACKEND_DISCONNECTED", "unknown"],
    [{ name: "Error", code: "EPIPE", message: "write" }, "BACKEND_DISCONNECTED", "unknown"],
    [
      { name: "MongoNetworkError", cause: { code: "ECONNREFUSED" }, message: "x" },
      "BACKEND_NOT_CONNECTED",
      "none",
    ],
    [
      { name: "MongoNetworkError", errorLabels: ["HandshakeError"], message: "x" },
      "BACKEND_NOT_CONNECTED",
      "none",
    ],
    [{ name: "MongoNetworkTimeoutError", message: "late" }, "BACKEND_DISCONNECTED", "unknown"],
    [{ name: "MongoServerSelectionError", message: "none" }, "BACKEND_NOT_CONNECTED", "none"],
    [{ name: "MongoServerSelectionError", cause: { code: 18 }, message: "none" }, "BACKEND_AUTH", "none"],
    [{ name: "TypeError", message: "x" }, "BACKEND_REFUSED", "unknown"],
  ] as const)("%o is %s", ([{ name, message, ...fields }, code, effect]) => {
    const error = Object.assign(new Error(message), { name, ...fields });
    expect(faultOf("b", error)).toMatchObject({ code, effect, backend: "b", cause: error });
  });
});
