import { createRequire } from "node:module";
import { join } from "node:path";
import { Long, MongoClient, ObjectId, type ClientSession, type Collection } from "mongodb";
import { Mongoose, type Schema, type SchemaOptions } from "mongoose";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import {
  mongodbGuard,
  type GuardedDocument,
  type LeaseLike,
  type MongodbFindOptions,
  type MongodbGuardCollection,
} from "../../../src/guard/mongodb.js";
import { adminCommand, startReplicaSet } from "../../support/servers/mongodb-replica-set.js";
import { describeWithServer } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { npmInstall, type Installed } from "../../package/installed.js";
import { loseLease } from "../../../src/testing/index.js";
import { expectEndedLeaseRefused, watchedLocker } from "./ended-lease.js";
import { expectEveryKeyGuarded } from "./every-key.js";
import { HOLDER_COUNT, planOf, runHolders, type Write } from "./holders.js";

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

async function read(
  accounts: MongodbGuardCollection<unknown>,
  lease: LeaseLike,
  options?: MongodbFindOptions,
): Promise<GuardedDocument<Account>> {
  return (
    (await mongodbGuard(accounts as Collection<Account>).findOne(lease, { _id: "7" }, options)) ??
    expect.fail("no document")
  );
}

/**
 * The driver is the one that this version of Mongoose comes with. The slow test of paused holders only uses
 * that driver, unless `isThorough` is set, as it is at night.
 */
async function describeMongodbGuard(
  version: string,
  loadMongoose: () => Promise<typeof Mongoose>,
  { isThorough = false } = {},
): Promise<void> {
  const need = isThorough ? ({ nightly: "mongodb-8" } as const) : "mongodb-8";
  await describeWithServer(need, `mongodbGuard with Mongoose ${version} and its driver`, () => {
    let server: Awaited<ReturnType<typeof startReplicaSet>>;
    let client: MongoClient;
    let raw: Collection<Account>;
    let TheMongoose: typeof Mongoose;
    beforeAll(async () => {
      [server, TheMongoose] = await Promise.all([startReplicaSet("mongodb-8", [{}]), loadMongoose()]);
      client = new MongoClient(server.url);
      raw = client.db("test").collection("accounts");
    }, 300_000);
    beforeEach(async () => {
      await raw.deleteMany();
      await raw.insertOne({ _id: "7", balance: 100, owner: "Ada" });
    });
    afterAll(async () => {
      await client?.close();
      await server?.stop();
    });
    const stored = (): Promise<Account | null> => raw.findOne({ _id: "7" });

    test.for(["a collection", "a model"])("%s refuses a lease that has ended", async (kind) => {
      const accounts = kind === "a model" ? await modelAt(server.url) : collectionAt(server.url);
      const { locker, rejections } = watchedLocker();
      const lease = await locker.acquire("7");
      const account = await read(accounts, lease);
      const overwrite = () => account.update({ $set: { balance: 0 } });
      await loseLease(lease);

      await expect(overwrite()).rejects.toMatchObject({ code: "ROLLED_BACK" });
      await read(accounts, await locker.acquire("7"));
      await expect(overwrite()).rejects.toMatchObject({ code: "STALE_TOKEN" });
      expect([await stored(), rejections.length]).toMatchObject([{ balance: 100 }, 2]);

      await raw.updateOne({ _id: "7" }, { $unset: { fence: true } });
      await expectEndedLeaseRefused((each) => read(accounts, each));
    });

    /** The client behind each collection and model that a test has opened. */
    const clients = new WeakMap<object, MongoClient>();

    function collectionAt(url: string, options: object = {}): Collection<Account> {
      const own = new new TheMongoose().mongo.MongoClient(url, options) as unknown as MongoClient;
      onTestFinished(() => own.close());
      const collection = own.db("test").collection<Account>("accounts");
      clients.set(collection, own);
      return collection;
    }

    async function modelAt(
      url: string,
      fields: object = {},
      options: Omit<SchemaOptions, "_id"> = {},
      plugin: (schema: Schema) => void = () => undefined,
    ) {
      const mongoose = new TheMongoose();
      onTestFinished(() => mongoose.disconnect());
      // The default of Mongoose 6, which warns unless it is set.
      if (version === "6") mongoose.set("strictQuery", true);
      await mongoose.connect(url, { dbName: "test", autoCreate: false, autoIndex: false });
      const paths = {
        _id: String,
        balance: Number,
        owner: String,
        history: [Number],
        fence: Number,
        ...fields,
      };
      const model = mongoose.model<Account>(
        "Account",
        new mongoose.Schema<Account>(paths, options as object).plugin(plugin),
      );
      for (const each of [model, model.collection])
        clients.set(each, mongoose.connection.getClient() as unknown as MongoClient);
      return model;
    }

    function startTransaction(accounts: object): ClientSession {
      const session = clients.get(accounts)?.startSession() ?? expect.fail("no client");
      onTestFinished(() => session.endSession());
      session.startTransaction();
      return session;
    }

    describe.each<[string, () => Promise<MongodbGuardCollection<Account>>]>([
      ["the driver", async () => collectionAt(server.url)],
      ["Mongoose's wrapper of a collection", async () => (await modelAt(server.url)).collection as never],
      ["Mongoose", () => modelAt(server.url)],
      [
        "Mongoose with a strict schema that hides the mark, and a hook that hides the version",
        () =>
          modelAt(
            server.url,
            { fence: { type: Number, select: false } },
            { strict: "throw", strictQuery: true, toObject: { transform: () => ({}) } },
            (schema) =>
              schema.pre(["findOne", "findOneAndUpdate"], function () {
                this.select("-__v");
              }),
          ),
      ],
    ])("with %s", (how, open) => {
      test("two debits in a transaction both commit, or both abort", async () => {
        const accounts = await open();
        const debitTwice = async (): Promise<ClientSession> => {
          const session = startTransaction(accounts);
          const first = await read(accounts, newer, { session });
          await first.update({ $set: { balance: first.document.balance - 30 } });
          const second = await read(accounts, newer, { session });
          await second.update({ $set: { balance: second.document.balance - 2 } }, { session });
          return session;
        };

        await (await debitTwice()).abortTransaction();
        expect(await stored()).toEqual({ _id: "7", balance: 100, owner: "Ada" });
        await (await debitTwice()).commitTransaction();
        expect(await stored()).toMatchObject({ balance: 68, fence: newer.token });
        await expect(read(accounts, older, { session: startTransaction(accounts) })).rejects.toMatchObject(
          STALE,
        );
      });

      test("a lease on several keys needs a transaction, and marks the document with the token of lockKey", async () => {
        const accounts = await open();
        const lease = {
          tokens: new Map([
            ["6", 1],
            ["7", newer.token],
          ]),
        };
        const find = (options: object) =>
          mongodbGuard(accounts as Collection<Account>).findOne(lease, { _id: "7" }, options as never);
        const session = startTransaction(accounts);
        await expect(find({ lockKey: "7" })).rejects.toMatchObject(invalid(/session.*in a transaction/));
        await expect(find({ session })).rejects.toMatchObject(invalid(/lockKey/));
        await expect(find({ lockKey: "8", session })).rejects.toMatchObject(invalid(/lockKey/));

        await (await find({ lockKey: "7", session }))?.update({ $set: { balance: 1 } });
        await session.commitTransaction();
        expect(await stored()).toMatchObject({ balance: 1, fence: newer.token });
        await expect(find({ lockKey: "7", session })).rejects.toMatchObject(invalid(/in a transaction/));
      });

      test("checks every key of a lease on five", async () => {
        const accounts = (await open()) as Collection<Account>;
        await expectEveryKeyGuarded(async (lease) => {
          const keys = [...lease.tokens.keys()];
          for (const _id of keys)
            await accounts.updateOne({ _id }, { $set: { balance: 0 } }, { upsert: true });
          const session = startTransaction(accounts);
          try {
            for (const lockKey of keys)
              await mongodbGuard(accounts).findOne(lease, { _id: lockKey }, { lockKey, session });
            await session.commitTransaction();
          } finally {
            await session.endSession();
          }
        });
      });

      test("a transaction whose snapshot predates a newer holder can't update the document", async () => {
        const accounts = await open();
        await read(accounts, older);
        const session = startTransaction(accounts);
        const a = await read(accounts, older, { session });
        await read(accounts, newer);

        await expect(a.update({ $set: { balance: 1 } })).rejects.toMatchObject({ codeName: "WriteConflict" });
      });

      test("an update in a transaction explains why it matched nothing", async () => {
        const accounts = await open();
        const session = startTransaction(accounts);
        const a = await read(accounts, older, { session });
        await read(accounts, newer, { session });
        await expect(a.update({ $set: { balance: 1 } })).rejects.toMatchObject(STALE);
      });

      test("an update is rejected once the transaction of its read has aborted", async () => {
        const accounts = await open();
        await read(accounts, newer);
        const session = startTransaction(accounts);
        const account = await read(accounts, newer, { session });
        await session.abortTransaction();
        await expect(account.update({ $set: { balance: 1 } })).rejects.toMatchObject(invalid(/has ended/));

        // As when withTransaction retries.
        session.startTransaction();
        await expect(account.update({ $set: { balance: 1 } })).rejects.toMatchObject(invalid(/has ended/));
      });

      test("an update has the write concern of its read", async () => {
        const accounts = await open();
        const updateOne = vi.spyOn(accounts, "updateOne");
        await (await read(accounts, newer, { writeConcern: { w: 1 } })).update({ $set: { balance: 1 } });
        expect(updateOne.mock.lastCall?.[2]).toMatchObject({ writeConcern: { w: 1 } });
      });

      test("an update is rejected in another session than its read", async () => {
        const accounts = await open();
        const session = startTransaction(accounts);
        const account = await read(accounts, newer);
        await expect(account.update({ $set: { balance: 1 } }, { session })).rejects.toMatchObject(
          invalid(/pass it to findOne/),
        );
      });

      test("harmless options are passed on, and others are rejected", async () => {
        const accounts = await open();
        const collation = { locale: "en", strength: 2 };
        const shared = { comment: "payout", maxTimeMS: 60_000, writeConcern: { w: 1 }, session: undefined };
        const account = await mongodbGuard(accounts).findOne(
          newer,
          { owner: "ada" },
          { ...shared, collation },
        );
        await account?.update({ $set: { history: [1, 2] } });
        await account?.update({ $set: { "history.$[big]": 0 } }, { ...shared, arrayFilters: [{ big: 2 }] });

        for (const options of [
          { upsert: true },
          { overwrite: true },
          { collation },
          { writeConcern: { w: 0 } },
        ]) {
          await expect(account?.update({ $set: { balance: 1 } }, options as never)).rejects.toMatchObject({
            code: "INVALID_OPTION",
          });
        }
        expect(await stored()).toMatchObject({ balance: 100, history: [1, 0] });
      });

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
        expect(await mongodbGuard(accounts).findOne(older, { _id: "7" })).toBeNull();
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
        const a = await mongodbGuard(accounts).findOne(older, { owner: "Ada" });
        await mongodbGuard(accounts).findOne(older, { _id: "8" });
        await read(accounts, newer);

        await expect(mongodbGuard(accounts).findOne(older, { owner: "Ada" })).rejects.toMatchObject(STALE);
        await expect(a?.update({ $set: { balance: 1 } })).rejects.toMatchObject(STALE);
      });

      test.each([["north"], [{ radius: 5 }], ["5"], [2 ** 60]])(
        "%j is no mark, and is kept",
        async (fence) => {
          await raw.updateOne({ _id: "7" }, { $set: { fence } });
          await expect(read(await open(), newer)).rejects.toMatchObject({ code: "MARK_CORRUPT" });
          expect(await stored()).toMatchObject({ fence });
        },
      );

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

      if (how !== "the driver" && !isThorough) return;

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
      const guarded = (lease: typeof older) =>
        mongodbGuard(accounts, { field: "token" }).findOne(lease, { _id: "7" });

      await expect(guarded(older)).rejects.toMatchObject(STALE);
      await (await guarded(newer))?.update({ $set: { fence: "south" } });
      expect(await stored()).toMatchObject({ fence: "south" });
    });

    test("arguments with which it couldn't work are rejected before anything is written", async () => {
      const filter = { _id: "7" };
      const calls: readonly [() => Promise<unknown>, RegExp][] = [
        [() => mongodbGuard(client.db() as never).findOne(newer, filter), /db\.collection\(name\)/],
        [() => mongodbGuard(raw).findOne(newer, undefined as never), /a filter/],
        [() => mongodbGuard(raw).findOne(newer, { email: undefined }), /email/],
        [
          () => mongodbGuard(raw).findOne(newer, { $or: [{ email: { $eq: undefined } }] }),
          /\$or\.0\.email\.\$eq/,
        ],
        [() => mongodbGuard(raw).findOne(newer, { email: { $in: [undefined] } }), /email/],
        [() => read({ findOneAndUpdate: async () => new Error("down") } as never, newer), /server's result/],
        [
          async () => read(await modelAt(server.url, { fence: { type: Number, default: 0 } }), newer),
          /no default/,
        ],
        [
          async () => read(await modelAt(server.url, { fence: { type: Number, default: null } }), newer),
          /no default/,
        ],
        [() => mongodbGuard(raw).findOne(newer, new ObjectId() as never), /a filter/],
        [() => mongodbGuard(raw, { field: "a.b" }).findOne(newer, filter), /field/],
        [() => mongodbGuard(raw, { field: "_id" }).findOne(newer, filter), /field/],
        [
          () => mongodbGuard(raw).findOne(newer, filter, { upsert: true } as never),
          /unknown option "upsert"/,
        ],
        [() => read(raw, newer, { writeConcern: { w: 0 } }), /acknowledged/],
        [() => read(collectionAt(server.url, { w: 0 }), newer), /acknowledged/],
        [async () => read(await modelAt(`${server.url}&w=0`), newer), /acknowledged/],
        [async () => read(await modelAt(server.url, {}, { writeConcern: { w: 0 } }), newer), /acknowledged/],
        [
          async () => read(Object.assign(await modelAt(server.url), { base: { version: "5.13.20" } }), newer),
          /Mongoose 6 or later/,
        ],
        [async () => read(await modelAt(server.url, { fence: String }), newer), /"fence: Number"/],
        [
          async () => mongodbGuard(await modelAt(server.url), { field: "x" }).findOne(newer, filter),
          /"x: Number"/,
        ],
      ];
      for (const [call, words] of calls)
        await expect(async () => call()).rejects.toMatchObject(invalid(words));
      expect(await stored()).toEqual({ _id: "7", balance: 100, owner: "Ada" });
    });

    describe("Mongoose", () => {
      test("returns plain data with the schema's defaults, which offers no way to write", async () => {
        const fields = { currency: { type: String, default: "EUR" }, cards: [{ name: String }] };
        await raw.updateOne({ _id: "7" }, { $set: { cards: [{ name: "visa" }] } });
        const Account = await modelAt(server.url, fields);
        const account = await mongodbGuard(Account).findOne(newer, { _id: "7" });

        const { cards, ...rest } = (account ?? expect.fail("no document")).document as unknown as {
          cards: object[];
        };
        expect(rest).toEqual({
          _id: "7",
          balance: 100,
          owner: "Ada",
          history: [],
          currency: "EUR",
          fence: newer.token,
        });
        expect(
          [account?.document, cards, ...cards].map((each) => Object.getPrototypeOf(each) as unknown),
        ).toEqual([Object.prototype, Array.prototype, Object.prototype]);
        // @ts-expect-error -- nor does its type
        expect(account?.document.save).toBeUndefined();
      });

      test("works with a hook that makes queries lean, and rejects one that hides the id", async () => {
        const withHook = (options: object) =>
          modelAt(server.url, {}, {}, (schema) =>
            schema.pre(["findOne", "findOneAndUpdate"], function () {
              this.setOptions(options);
            }),
          );
        await (await read(await withHook({ lean: true }), newer)).update({ $set: { balance: 1 } });
        expect(await stored()).toMatchObject({ balance: 1 });
        await expect(read(await withHook({ select: "-_id" }), newer)).rejects.toMatchObject(
          invalid(/return "_id"/),
        );
      });

      test.for([
        ["-__v", {}],
        ["-__v", { select: false }],
        [{ __v: 0 }, {}],
        [{ __v: 0 }, { select: false }],
      ] as const)(
        "works with a hook that selects %j, and a mark with the options %j",
        async ([fields, options]) => {
          const Account = await modelAt(server.url, { fence: { type: Number, ...options } }, {}, (schema) =>
            schema.pre(["findOne", "findOneAndUpdate"], function () {
              this.select(fields);
            }),
          );
          const account = await read(Account, newer);
          await account.update({ $set: { balance: account.document.balance + 1 } });
          await expect(read(Account, older)).rejects.toMatchObject(STALE);
          expect(await stored()).toMatchObject({ balance: 101 });
        },
      );

      test("rejects a hook that hides the id from the marking update alone", async () => {
        const Account = await modelAt(server.url, {}, {}, (schema) =>
          schema.pre("findOneAndUpdate", function () {
            this.select("-_id");
          }),
        );
        await expect(read(Account, newer)).rejects.toMatchObject(invalid(/return "_id"/));
      });

      test.each<[string, () => Promise<unknown>]>([
        ["is deleted", () => raw.deleteMany()],
        [
          "stops matching the filter",
          () => raw.updateMany({}, { $set: { owner: "Bo", fence: newer.token } }),
        ],
      ])("finds no document if it %s just before it is marked", async (_, change) => {
        const Account = await modelAt(server.url, {}, {}, (schema) =>
          schema.pre("findOneAndUpdate", async () => void (await change())),
        );
        expect(await mongodbGuard(Account).findOne(newer, { owner: "Ada" })).toBeNull();
      });

      test("a stale holder writes nothing, even through a hook that adds to every update", async () => {
        const Account = await modelAt(server.url, {}, {}, (schema) =>
          schema.pre(["updateOne", "findOneAndUpdate"], function () {
            this.set({ owner: "Bo" });
          }),
        );
        Account.base.set("sanitizeFilter", true);
        const a = await read(Account, older);
        await raw.updateOne({ _id: "7" }, { $set: { owner: "Ada", fence: newer.token } });

        await expect(read(Account, older)).rejects.toMatchObject(STALE);
        await expect(a.update({ $set: { balance: 1 } })).rejects.toMatchObject(STALE);
        expect(await stored()).toMatchObject({ owner: "Ada", balance: 100 });
      });

      test("a filter on a field that the schema lacks matches nothing", async () => {
        expect(await mongodbGuard(await modelAt(server.url)).findOne(newer, { id: "8" })).toBeNull();
      });

      test("updates a discriminator's fields through the base model, whose read has shown them", async () => {
        const Account = await modelAt(server.url, { __t: { type: String, default: "plain" } });
        Account.discriminator("Card", new Account.base.Schema({ _id: String, credit: Number }));
        // The default isn't stored in this document, so it must not become part of the filter.
        await (await read(Account, newer)).update({ $set: { owner: "Bo" } });

        await raw.updateOne({ _id: "7" }, { $set: { __t: "Card", credit: 0 } });
        await (await read(Account, newer)).update({ $inc: { balance: -10, credit: 10 } });
        expect(await stored()).toMatchObject({ balance: 90, credit: 10 });
      });

      test("validates an update on request", async () => {
        const account = await read(await modelAt(server.url, { balance: { type: Number, min: 0 } }), newer);
        await expect(
          account.update({ $set: { balance: -1 } }, { runValidators: true }),
        ).rejects.toMatchObject({ name: "ValidationError" });
      });

      test.runIf(Number(version) >= 8)("joins the transaction of transactionAsyncLocalStorage", async () => {
        const Account = await modelAt(server.url);
        Account.base.set("transactionAsyncLocalStorage", true);
        const aborted = Account.db.transaction(async () => {
          await (
            await read(Account, newer, { session: undefined })
          ).update({ $set: { balance: 1 } }, { session: undefined });
          await expect(read(Account, older)).rejects.toMatchObject(STALE);
          throw new Error("declined");
        });
        await expect(aborted).rejects.toThrow("declined");
        expect(await stored()).toEqual({ _id: "7", balance: 100, owner: "Ada" });
      });

      test("casts the filter and the update, and only a write changes updatedAt", async () => {
        const _id = new ObjectId();
        await raw.insertOne({ _id: _id as never, balance: 0 });
        const Account = await modelAt(server.url, { _id: "ObjectId" }, { timestamps: true });

        const account = await mongodbGuard(Account).findOne(newer, { _id: _id.toHexString() });
        expect(account?.document).not.toHaveProperty("updatedAt");
        await account?.update({ $set: { balance: "5", unknown: 1 } });
        const expected = { _id, balance: 5, fence: newer.token, updatedAt: expect.any(Date) };
        expect(await raw.findOne({ _id: _id as never })).toEqual(expected);
      });

      test("reports an update that strict mode has emptied", async () => {
        const account = await read(await modelAt(server.url), newer);
        await expect(account.update({ $set: { balanse: 1 } })).rejects.toMatchObject(
          invalid(/in the schema/),
        );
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
      const b = await read(Account, newer);
      for (const a of holders) await expect(a.update({ $set: { balance: 1 } })).rejects.toMatchObject(STALE);
      await b.update({ $set: { balance: 2 } });
      await adminCommand(secondary, { configureFailPoint: "rsSyncApplyStop", mode: "off" });
    });
  });
}

const projects: Installed[] = [];
afterAll(() => Promise.all(projects.map((project) => project.remove())));

async function installMongoose(version: string): Promise<typeof Mongoose> {
  const project = await npmInstall({ mongoose: version });
  projects.push(project);
  return (createRequire(join(project.dir, "package.json"))("mongoose") as Mongoose)
    .Mongoose as typeof Mongoose;
}

await describeMongodbGuard("9", async () => Mongoose);

// Mongoose 6 to 9 come with versions 4 to 7 of the driver.
for (const version of ["6", "7", "8", "9"])
  await describeMongodbGuard(version, () => installMongoose(version), { isThorough: true });

test("the end of a transaction is noticed even if the session keeps its object for it", async () => {
  const findOneAndUpdate = async () => ({ value: { _id: "7", fence: 1 } });
  const accounts = { findOneAndUpdate, findOne: vi.fn(), updateOne: vi.fn() };
  const session = { inTransaction: () => true, transaction: {} };
  const account = await mongodbGuard(accounts).findOne({ key: "7", token: 1 }, { _id: "7" }, { session });

  session.inTransaction = () => false;
  await expect(account?.update({ $set: { balance: 1 } })).rejects.toThrow(/has ended/);
});
