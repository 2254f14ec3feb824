/** The guard's own decisions. test/integration/guards shows that a server runs its commands this way. */
import { expect, test } from "vitest";
import { mongodbGuard } from "../../../src/guard/mongodb.js";
import { loseLease } from "../../../src/testing/index.js";
import { expectEndedLeaseRefused, watchedLocker } from "../../integration/guards/ended-lease.js";
import { outcomeOf } from "./generators.js";

type Fields = Record<string, number>;

const [OLDER, NEWER] = [
  { key: "k", token: 33 },
  { key: "k", token: 34 },
];
const STALE = { code: "STALE_TOKEN", token: 33, highest: 34 };

/** A collection with one document, which knows equality, `$set` and `$max`. */
function account() {
  const stored: Fields = { _id: 7, balance: 100 };
  function apply(
    filter: Fields,
    { $set = {}, $max = {} }: { $set?: Fields; $max?: Fields } = {},
  ): Fields | null {
    if (Object.entries(filter).some(([name, value]) => stored[name] !== value)) return null;
    for (const [name, value] of Object.entries($max)) stored[name] = Math.max(stored[name] ?? value, value);
    return { ...Object.assign(stored, $set) };
  }
  const collection = {
    findOne: async (filter: Fields) => apply(filter),
    findOneAndUpdate: async (filter: Fields, update: object) => ({ value: apply(filter, update) }),
    updateOne: async (filter: Fields, update: object) => ({ matchedCount: apply(filter, update) ? 1 : 0 }),
  };
  const guard = mongodbGuard(collection);
  const read = async (lease: object) =>
    (await guard.findOne(lease as typeof OLDER, { _id: 7 })) ?? expect.fail("no document");
  return { stored, collection, guard, read };
}

test("once a newer holder has read, an older one can neither write nor read", async () => {
  const { stored, read } = account();
  const [older, newer] = [await read(OLDER), await read(NEWER)];
  await expect(older.update({ $set: { balance: 1 } })).rejects.toMatchObject(STALE);
  await expect(read(OLDER)).rejects.toMatchObject(STALE);
  expect(stored).toEqual({ _id: 7, balance: 100, fence: 34 });

  await newer.update({ $set: { balance: 2 } });
  expect((await read(NEWER)).document).toEqual({ _id: 7, balance: 2, fence: 34 });
});

test("a read refuses a lease that has ended", () => expectEndedLeaseRefused(account().read));

test("a lease that ends after its read writes nothing", async () => {
  const { stored, read } = account();
  const lease = await watchedLocker().locker.acquire("k");
  const found = await read(lease);
  await loseLease(lease);
  await expect(found.update({ $set: { balance: 1 } })).rejects.toMatchObject({ code: "ROLLED_BACK" });
  expect(stored["balance"]).toBe(100);
});

test("a document that is gone isn't found, and its update fails", async () => {
  const { stored, guard, read } = account();
  const found = await read(OLDER);
  stored["_id"] = 8;
  await expect(found.update({ $set: { balance: 1 } })).rejects.toMatchObject({ code: "DOCUMENT_MISSING" });
  expect(await guard.findOne(OLDER, { _id: 7 })).toBeNull();
});

test("a mark that isn't a token lets nobody pass", async () => {
  const { stored, read } = account();
  stored["fence"] = 2 ** 60;
  await expect(read(NEWER)).rejects.toMatchObject({ code: "MARK_CORRUPT" });
});

test.for<[object]>([
  [{}],
  [{ balance: 1 }],
  [[{ $set: { balance: 1 } }]],
  [{ $set: { fence: 1 } }],
  [{ $unset: { fence: "" } }],
  [{ $rename: { balance: "fence" } }],
])("refuses the update %j, which could change the mark", async ([operators]) => {
  const found = await account().read(OLDER);
  await expect(found.update(operators as never)).rejects.toMatchObject({ code: "INVALID_OPTION" });
});

// A driver may drop an undefined condition, and the filter would then match any document.
test.for([{ _id: undefined }, { $or: [{ owner: { id: undefined } }] }, 7])(
  "refuses the filter %o",
  async (filter) => {
    await expect(account().guard.findOne(OLDER, filter as never)).rejects.toMatchObject({
      code: "INVALID_OPTION",
    });
  },
);

test.for(["", "_id", "a.b", "$a", "1a", 5])("refuses %j as the mark's field", (field) => {
  expect(outcomeOf(() => mongodbGuard(account().collection, { field: field as string }))).toBe(
    "INVALID_OPTION",
  );
});

test("refuses writes that aren't acknowledged", () => {
  const collection = { ...account().collection, writeConcern: { w: 0 } };
  expect(outcomeOf(() => mongodbGuard(collection))).toBe("INVALID_OPTION");
});

test("a lease on several keys only works inside the transaction of its read", async () => {
  const { stored, guard } = account();
  const lease = { tokens: new Map(Object.entries({ a: 33, b: 34 })) };
  const refusal = { code: "INVALID_OPTION", option: "session" };
  const outside = { lockKey: "b", session: { inTransaction: () => false } };
  await expect(guard.findOne(lease, { _id: 7 }, outside)).rejects.toMatchObject(refusal);

  const session = { inTransaction: () => true, transaction: {} };
  const found = await guard.findOne(lease, { _id: 7 }, { lockKey: "b", session });
  // `withTransaction` starts its retry.
  session.transaction = {};
  await expect(found?.update({ $set: { balance: 1 } })).rejects.toMatchObject(refusal);
  expect(stored).toEqual({ _id: 7, balance: 100, fence: 34 });
});
