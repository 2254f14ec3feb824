import { Long, MongoClient, ObjectId, type Collection } from "mongodb";
import { MongoClient as OldestClient } from "mongodb-6";
import { Mongoose, type SchemaOptions } from "mongoose";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import {
  guardMongodb,
  type GuardedDocument,
  type GuardedLease,
  type MongodbGuardCollection,
  type MongooseGuardModel,
} from "../../../src/guard/mongodb.js";
import { adminCommand, startReplicaSet } from "../../tools/servers/mongodb-replica-set.ts";
import { describeWithServer } from "../../tools/servers/needs.ts";
import type { RunningServer } from "../../tools/servers/running-server.ts";
import { startMongodb } from "../../tools/servers/start-mongodb.ts";
import { changed } from "../../tools/vitest/changed.js";
import { HOLDER_COUNT, planOf, runHolders, type Write } from "./holders.ts";

interface Account {
  _id: string;
  balance: number;
  owner?: string;
  history?: number[];
  fence?: unknown;
  updatedAt?: Date;
}

/** Neighbours at the top of the range, which any rounding would confuse. */
const older = { key: "7", token: 2 ** 53 - 3 };
const newer = { key: "7", token: 2 ** 53 - 2 };
const STALE = { code: "STALE_TOKEN", key: "7", token: older.token, highest: newer.token };
const MISSING = { code: "DOCUMENT_MISSING", key: "7" };
const invalid = (words: RegExp) => ({ code: "INVALID_OPTION", message: expect.stringMatching(words) });

function read<Found extends object>(
  model: MongooseGuardModel<Found>,
  lease: GuardedLease,
): Promise<GuardedDocument<Found>>;
function read(
  collection: MongodbGuardCollection<Account>,
  lease: GuardedLease,
): Promise<GuardedDocument<Account>>;
async function read(collection: MongodbGuardCollection<unknown>, lease: GuardedLease): Promise<unknown> {
  return (
    (await guardMongodb(collection as Collection<Account>, lease, { _id: "7" })) ?? expect.fail("no document")
  );
}

function collectionAt(url: string, options: object = {}, Client = MongoClient): Collection<Account> {
  const client = new Client(url, options);
  onTestFinished(() => client.close());
  return client.db("test").collection("accounts");
}

async function modelAt(url: string, fields: object = {}, options: Omit<SchemaOptions, "_id"> = {}) {
  const mongoose = new Mongoose();
  onTestFinished(() => mongoose.disconnect());
  await mongoose.connect(url, { dbName: "test", autoCreate: false, autoIndex: false });
  const paths = { _id: String, balance: Number, owner: String, history: [Number], fence: Number, ...fields };
  const schema = new mongoose.Schema<Account>(paths, options as object);
  // The example in Mongoose's documentation of `$where`.
  schema.pre("save", function () {
    this.$where = { closed: null };
  });
  return mongoose.model<Account>("Account", schema);
}

await describeWithServer("mongodb-8", "guardMongodb", (name) => {
  let server: RunningServer;
  let client: MongoClient;
  let raw: Collection<Account>;
  beforeAll(async () => {
    server = await startMongodb(name as "mongodb-8");
    client = new MongoClient(server.url);
    raw = client.db("test").collection("accounts");
  });
  beforeEach(async () => {
    await raw.deleteMany();
    await raw.insertOne({ _id: "7", balance: 100, owner: "Ada" });
  });
  afterAll(async () => {
    await client?.close();
    await server?.stop();
  });
  const stored = (): Promise<Account | null> => raw.findOne({ _id: "7" });

  describe.each<[string, () => Promise<MongodbGuardCollection<Account>>]>([
    ["the driver", async () => collectionAt(server.url)],
    ["the oldest driver", async () => collectionAt(server.url, {}, OldestClient as never)],
    [
      "a driver that always wraps the document, as versions 4 and 5 do",
      async () => {
        const accounts = collectionAt(server.url);
        const findOneAndUpdate = (filter: object, update: object, options: object): unknown =>
          accounts.findOneAndUpdate(filter, update, { ...options, includeResultMetadata: true });
        return changed(accounts, { findOneAndUpdate } as never);
      },
    ],
    ["Mongoose", () => modelAt(server.url)],
    ["Mongoose's wrapper of a collection", async () => (await modelAt(server.url)).collection as never],
    [
      "Mongoose with a strict schema that hides the mark",
      () =>
        modelAt(
          server.url,
          { fence: { type: Number, select: false, default: 0 } },
          { strict: "throw", strictQuery: true },
        ),
    ],
  ])("with %s", (_, open) => {
    test("an older holder is rejected as soon as a newer one has read", async () => {
      const accounts = await open();
      const a = await read(accounts, older);
      const b = await read(accounts, newer);

      await expect(a.update({ $set: { balance: 110 } })).rejects.toMatchObject(STALE);
      await expect(read(accounts, older)).rejects.toMatchObject(STALE);
      await b.update({ $set: { balance: b.document.balance + 20 } });
      expect(await stored()).toEqual({ _id: "7", balance: 120, owner: "Ada", fence: newer.token });
    });

    test("one holder can read and write many times, even without a change", async () => {
      const accounts = await open();
      const account = await read(accounts, newer);
      await account.update({ $set: { balance: 100 } });
      await account.update({ $inc: { balance: 1 } });
      expect((await read(accounts, newer)).document.balance).toBe(101);
    });

    test("a missing document is neither stale nor created", async () => {
      const accounts = await open();
      const account = await read(accounts, newer);
      await raw.deleteMany();

      await expect(account.update({ $set: { balance: 1 } })).rejects.toMatchObject(MISSING);
      expect(await guardMongodb(accounts, older, { _id: "7" })).toBeNull();
      expect(await raw.countDocuments()).toBe(0);
    });

    test("no update is lost if the document loses its mark", async () => {
      const accounts = await open();
      const b = await read(accounts, newer);
      await raw.replaceOne({ _id: "7" }, { balance: 100 });
      await (await read(accounts, older)).update({ $set: { balance: 110 } });

      await expect(b.update({ $set: { balance: 120 } })).rejects.toMatchObject(MISSING);
      expect(await stored()).toMatchObject({ balance: 110 });
    });

    test("a filter that matches several documents doesn't lead a stale holder to another", async () => {
      const accounts = await open();
      await raw.insertOne({ _id: "8", balance: 0, owner: "Ada" });
      const a = await guardMongodb(accounts, older, { owner: "Ada" });
      await guardMongodb(accounts, older, { _id: "8" });
      await read(accounts, newer);

      await expect(guardMongodb(accounts, older, { owner: "Ada" })).rejects.toMatchObject(STALE);
      await expect(a?.update({ $set: { balance: 1 } })).rejects.toMatchObject(STALE);
    });

    test.each([["north"], [{ radius: 5 }], ["5"], [2 ** 60]])("%j is no mark, and is kept", async (fence) => {
      await raw.updateOne({ _id: "7" }, { $set: { fence } });
      await expect(read(await open(), newer)).rejects.toMatchObject({ code: "MARK_CORRUPT" });
      expect(await stored()).toMatchObject({ fence });
    });

    test.each<[unknown, RegExp]>([
      [{ balance: 1 }, /not a replacement/],
      [{ $set: { owner: "Bo" }, balance: 1 }, /not a replacement/],
      [[{ $replaceWith: { balance: 1 } }], /or a pipeline/],
      [{}, /update operators/],
      [undefined, /update operators/],
      [{ $set: { fence: 0 } }, /"fence" alone/],
      [{ $unset: { fence: "" } }, /"fence" alone/],
      [{ $rename: { balance: "fence" } }, /"fence" alone/],
    ])("the update %j is rejected", async (operators, words) => {
      const account = await read(await open(), newer);
      await expect(account.update(operators as never)).rejects.toMatchObject(invalid(words));
    });

    test("holders that are paused between their read and their write lose no update", async () => {
      const accounts = await open();
      const write: Write = async (lease, pauseAt) => {
        await pauseAt("before-guard");
        const account = await read(accounts, lease);
        await pauseAt("before-write");
        await account.update({ $set: { history: [...(account.document.history ?? []), lease.token] } });
      };
      const writers = Array.from({ length: HOLDER_COUNT }, () => write);
      const history = async (): Promise<number[]> => (await stored())?.history ?? [];

      const { violations, accepted, refused } = await runHolders({ writers, history }, planOf("7", 60));
      expect(violations).toEqual([]);
      expect(Math.min(accepted, refused)).toBeGreaterThan(0);
    });
  });

  test("the mark may be in another field, and of any numeric type", async () => {
    await raw.updateOne({ _id: "7" }, { $set: { fence: "north", token: Long.fromNumber(newer.token) } });
    const accounts = collectionAt(server.url, { promoteValues: false });
    const guarded = (lease: typeof older) => guardMongodb(accounts, lease, { _id: "7" }, { field: "token" });

    await expect(guarded(older)).rejects.toMatchObject(STALE);
    await (await guarded(newer))?.update({ $set: { fence: "south" } });
    expect(await stored()).toMatchObject({ fence: "south" });
  });

  test("arguments with which it couldn't work are rejected before anything is written", async () => {
    const filter = { _id: "7" };
    const calls: readonly [() => Promise<unknown>, RegExp][] = [
      [() => guardMongodb(client.db() as never, newer, filter), /db\.collection\(name\)/],
      [() => guardMongodb(raw, newer, undefined as never), /a filter/],
      [() => guardMongodb(raw, newer, new ObjectId() as never), /a filter/],
      [() => guardMongodb(raw, newer, filter, { field: "a.b" }), /field/],
      [() => guardMongodb(raw, newer, filter, { field: "_id" }), /field/],
      [() => guardMongodb(raw, newer, filter, { upsert: true } as never), /unknown option "upsert"/],
      [() => read(collectionAt(server.url, { w: 0 }), newer), /acknowledged/],
      [async () => read(await modelAt(`${server.url}/?w=0`), newer), /acknowledged/],
      [async () => read(await modelAt(server.url, {}, { writeConcern: { w: 0 } }), newer), /acknowledged/],
      [
        async () => read(Object.assign(await modelAt(server.url), { base: { version: "5.13.20" } }), newer),
        /Mongoose 6 or later/,
      ],
      [async () => read(await modelAt(server.url, { fence: String }), newer), /"fence: Number"/],
      [async () => guardMongodb(await modelAt(server.url), newer, filter, { field: "x" }), /"x: Number"/],
    ];
    for (const [call, words] of calls) await expect(call()).rejects.toMatchObject(invalid(words));
    expect(await stored()).toEqual({ _id: "7", balance: 100, owner: "Ada" });
  });

  describe("Mongoose", () => {
    test.each([false, true])(
      "guards save(), with optimisticConcurrency %s",
      async (optimisticConcurrency) => {
        const Account = await modelAt(server.url, {}, { optimisticConcurrency });
        const a = (await read(Account, older)).document;
        const b = (await read(Account, newer)).document;

        await expect(a.set({ balance: 110 }).save()).rejects.toMatchObject(STALE);
        await b.set({ balance: 120 }).save();
        expect(await stored()).toMatchObject({ balance: 120 });
        await raw.deleteMany();
        await expect(b.set({ balance: 130 }).save()).rejects.toMatchObject(MISSING);
      },
    );

    test("keeps the mark when a document is overwritten", async () => {
      const { document } = await read(await modelAt(server.url), newer);
      await document.overwrite({ balance: 1 }).save();
      expect(await stored()).toMatchObject({ balance: 1, fence: newer.token });
    });

    test("keeps the application's own conditions and errors", async () => {
      const { document } = await read(await modelAt(server.url), newer);
      await raw.updateOne({ _id: "7" }, { $set: { closed: true } });
      await expect(document.set({ balance: 1 }).save()).rejects.toMatchObject({
        name: "VersionError",
      });
      await expect(document.set({ balance: "x" }).save()).rejects.toMatchObject({ name: "ValidationError" });
    });

    test("casts the filter and the update, and only a write changes updatedAt", async () => {
      const _id = new ObjectId();
      await raw.insertOne({ _id: _id as never, balance: 0 });
      const Account = await modelAt(server.url, { _id: "ObjectId" }, { timestamps: true });

      const account = await guardMongodb(Account, newer, { _id: _id.toHexString() });
      expect(account?.document.toObject()).not.toHaveProperty("updatedAt");
      await account?.update({ $set: { balance: "5", unknown: 1 } });
      const expected = { _id, balance: 5, fence: newer.token, updatedAt: expect.any(Date) };
      expect(await raw.findOne({ _id: _id as never })).toEqual(expected);
    });

    test("reports an update that strict mode has emptied", async () => {
      const account = await read(await modelAt(server.url), newer);
      await expect(account.update({ $set: { balanse: 1 } })).rejects.toMatchObject(invalid(/in the schema/));
    });
  });

  test("a lagging secondary changes no outcome, whatever the application's read settings", async () => {
    const args = ["--setParameter", "enableTestCommands=1"];
    const set = await startReplicaSet("mongodb-8", [{}, { priority: 0 }], args);
    onTestFinished(() => set.stop());
    await collectionAt(`${set.url}&w=2`).insertOne({ _id: "7", balance: 100, history: [] });
    const lagging = `${set.url}&w=1&readPreference=secondary&readConcernLevel=majority`;
    const [accounts, Account] = [collectionAt(lagging), await modelAt(lagging)];
    const secondary = set.members[1] as RunningServer;
    await adminCommand(secondary, { configureFailPoint: "rsSyncApplyStop", mode: "alwaysOn" });

    const holders = [await read(accounts, older), await read(Account, older)];
    const { document } = await read(Account, newer);
    for (const a of holders) await expect(a.update({ $set: { balance: 1 } })).rejects.toMatchObject(STALE);
    await document.save();
    await adminCommand(secondary, { configureFailPoint: "rsSyncApplyStop", mode: "off" });
  });
});
