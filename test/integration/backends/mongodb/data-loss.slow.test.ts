/** A data loss between a request's read and its write, and the stored data. */
import { randomUUID } from "node:crypto";
import { expect } from "vitest";
import { METADATA, type Collection } from "../../../../src/backends/mongodb/client.js";
import { updateAll } from "../../../../src/backends/mongodb/update-all.js";
import { SCANNED_PER_LISTED_KEY } from "../../../../src/backends/shared/listing.js";
import {
  formatMetadata,
  parseMetadata,
  type Metadata,
} from "../../../../src/core/protocol/metadata-format.js";
import { acquire, ALICE, expectFault, grant, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { pendingWrites } from "../every/pending-writes.js";
import { backendOn, test, type Document } from "./kit.js";

await describeWithServer("mongodb-8", "what is stored in MongoDB", () => {
  test("a lock's document without a version is refused", async ({ place, client, session }) => {
    const theirs = client(place);
    const opened = session(backendOn(theirs, place));
    await putInService(opened);
    await grant(opened, "k");
    const locks = theirs.db(place.database).collection<Document>("locks");
    await locks.updateOne({ _id: "k" }, { $unset: { v: "" } });

    await expectFault(acquire(opened, "k"), "BACKEND_WRONG_TYPE");
  });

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

  test("a write that overlaps a quarantine fails", async ({ place, client, session }) => {
    const theirs = client(place);
    await putInService(session(backendOn(theirs, place)));
    const locks = theirs.db(place.database).collection<Document>("locks");
    // No other client's write can be timed to fall between two statements, so the command makes the change.
    const writeDuring = async (change: Partial<Metadata>): Promise<number> => {
      const { text: value = "", v: version = "" } = (await locks.findOne({ _id: METADATA })) ?? {};
      const text = formatMetadata({ ...(parseMetadata(value) ?? expect.fail(value)), ...change });
      const v = randomUUID();
      const updates = [{ filter: { _id: METADATA }, fields: { v, text }, version: v }];
      const command = { creations: [], metadata: { value, version }, updates };
      return updateAll(locks as unknown as Collection, command, { name: "mongodb", options: {} });
    };

    for (const change of [{ quarantinedUntil: 1 }, { quarantinedUntil: 10 }, { incarnation: "other" }]) {
      await expectFault(writeDuring(change), "BACKEND_REFUSED", /was quarantined/);
    }
  });

  test("a swap that saw no metadata record conflicts once there is one", async ({
    place,
    client,
    session,
    after,
  }) => {
    const backend = backendOn(client(place), place);
    const writes = await pendingWrites(backend, after);
    await session(backend).status();

    expect(await writes.alone()).toBe("conflict");
  });

  test("a page of the list ends after a bounded number of free keys", async ({ place, client, session }) => {
    const theirs = client(place);
    const opened = session(backendOn(theirs, place));
    await putInService(opened);
    const free = Array.from({ length: SCANNED_PER_LISTED_KEY + 1 }, (_, n) => ({ _id: `free-${n}` }));
    await theirs.db(place.database).collection<Document>("locks").insertMany(free);
    await grant(opened, "locked");

    const first = await opened.list({ prefix: "", cursor: undefined, pageSize: 1 });
    const second = await opened.list({ prefix: "", cursor: first.next, pageSize: 1 });
    expect([first.keys, second.keys]).toEqual([[], ["locked"]]);
  });
});
