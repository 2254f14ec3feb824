/** A data loss between a request's read and its write, and the stored data. */
import { expect } from "vitest";
import { acquire, ALICE, expectFault, grant, putInService } from "../../tools/kit.ts";
import { describeWithServer } from "../../tools/servers/needs.ts";
import { backendOn, test, type Document } from "./kit.ts";

await describeWithServer("mongodb-8", "what is stored in MongoDB", () => {
  test("foreign documents are refused and not changed", async ({ place, client, session }) => {
    const theirs = client(place);
    const locks = theirs.db(place.database).collection<Document>("locks");
    const opened = session(backendOn(theirs, place));
    await putInService(opened);
    const foreign = { _id: "k", text: "foreign data", retainUntil: new Date(0) };
    await locks.insertOne(foreign);
    await expectFault(acquire(opened, "k"), "BACKEND_WRONG_TYPE");
    await expectFault(opened.release("k", ALICE), "BACKEND_WRONG_TYPE");
    expect(await opened.list({ prefix: "", cursor: undefined, pageSize: 10 })).toMatchObject({ keys: [] });
    expect(await locks.findOne({ _id: "k" })).toEqual(foreign);
    await locks.updateOne({ _id: { ql: "meta" } }, { $set: { text: "foreign data" } });
    await expectFault(opened.status(), "BACKEND_METADATA_MISMATCH", /unknown format.*foreign data/);
    expect(await locks.findOne({ _id: { ql: "meta" } })).toMatchObject({ text: "foreign data" });
  });

  test("the server deletes old documents by itself, but never a live lock", async ({
    place,
    client,
    session,
  }) => {
    const theirs = client(place);
    const locks = theirs.db(place.database).collection<Document>("locks");
    const opened = session(backendOn(theirs, place), { tokenRetentionMs: 1 });
    await putInService(opened);
    expect(await locks.indexes()).toContainEqual(
      expect.objectContaining({ key: { retainUntil: 1 }, expireAfterSeconds: 0 }),
    );
    const beforeMs = Date.now();
    await grant(opened, "k", { ttlMs: 60_000 });
    const stored = await locks.findOne({ _id: "k" });
    expect(stored?.retainUntil?.getTime()).toBeGreaterThanOrEqual(beforeMs + 60_000 - 1_000);
    expect(await locks.findOne({ _id: { ql: "meta" } })).not.toHaveProperty("retainUntil");
  });

  test("gives every record a new generation in a quarantine, across pages", async ({
    place,
    client,
    session,
  }) => {
    const theirs = client(place);
    const locks = theirs.db(place.database).collection<Document>("locks");
    const opened = session(backendOn(theirs, place));
    await putInService(opened);
    await locks.insertMany(Array.from({ length: 2_500 }, (_, n) => ({ _id: `order-${n}` })));

    await opened.quarantine();

    expect(await locks.countDocuments({ g: { $exists: true } })).toBe(2_500);
  });
});
