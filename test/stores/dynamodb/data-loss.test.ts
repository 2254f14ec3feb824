/** A data loss between a request's read and its write, and the stored data. */
import type { DynamoDB } from "@aws-sdk/client-dynamodb";
import { expect } from "vitest";
import { LOCK_MARKER } from "../../../src/backends/shared/record-text.js";
import { NO_JOB, type JobRecord } from "../../../src/jobs/rules/job-record.js";
import { acquire, ALICE, expectFault, grant, putInService } from "../../tools/kit.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { Replica } from "../../../src/jobs/records/replica.js";
import { backendOn, test, type Place } from "./kit.js";

await describeWithServer("dynamodb", "between a request's read and its write", () => {
  test("every read is strongly consistent", async ({ place, meddled, session }) => {
    const reads: string[] = [];
    const theirs = await meddled(place, ({ operation, text }, forward) => {
      if (operation === "BatchGetItem" || operation === "Scan") reads.push(text);
      return forward();
    });
    const opened = session(backendOn(theirs, place));
    await putInService(opened);
    await grant(opened, "k");
    await opened.list({ prefix: "", cursor: undefined, pageSize: 9 });
    expect(reads.length).toBeGreaterThan(4);
    expect(reads.filter((text) => !text.includes('"ConsistentRead":true'))).toEqual([]);
  });
});

await describeWithServer("dynamodb", "what is stored in DynamoDB", () => {
  const itemOf = async (client: DynamoDB, { table }: Place, key: string) => {
    const { Item } = await client.getItem({
      TableName: table,
      Key: { key: { S: key } },
      ConsistentRead: true,
    });
    return Item;
  };

  test("the replicas of a global table are one backend, whose other regions are refused", async ({
    client,
    place,
    session,
  }) => {
    const frankfurt = session(backendOn(client(place, "eu-central-1"), place));
    await putInService(frankfurt);
    const dublin = session(backendOn(client(place, "eu-west-1"), place));
    const words = /in the region eu-central-1, not eu-west-1.*replicas.*grant the same lock/;
    await expectFault(acquire(dublin, "k"), "BACKEND_METADATA_MISMATCH", words);
    await expectFault(dublin.release("k", ALICE), "BACKEND_METADATA_MISMATCH", words);
    await grant(frankfurt, "k");
  });

  test.for<[object, RegExp]>([
    [{ text: { S: "foreign data" } }, /unknown format.*foreign data/],
    [{ text: { SS: [LOCK_MARKER] }, version: { S: "1" } }, /unknown format/],
  ])(
    "foreign items with %j are refused and not changed",
    async ([fields, words], { client, place, session }) => {
      const theirs = client(place);
      const opened = session(backendOn(theirs, place));
      await putInService(opened);
      const foreign = { key: { S: "key k" }, ...fields };
      await theirs.putItem({ TableName: place.table, Item: foreign });
      await expectFault(acquire(opened, "k"), "BACKEND_WRONG_TYPE");
      await expectFault(opened.release("k", ALICE), "BACKEND_WRONG_TYPE");
      expect(await opened.list({ prefix: "", cursor: undefined, pageSize: 10 })).toMatchObject({ keys: [] });
      await opened.quarantine();
      expect(await itemOf(theirs, place, "key k")).toEqual(foreign);
      const metadata = { key: { S: "meta" }, ...fields };
      await theirs.putItem({ TableName: place.table, Item: metadata });
      await expectFault(opened.status(), "BACKEND_METADATA_MISMATCH", words);
      expect(await itemOf(theirs, place, "meta")).toEqual(metadata);
    },
  );

  test("DynamoDB may delete old items, but never a live lock or the metadata record", async ({
    client,
    place,
    session,
  }) => {
    const theirs = client(place);
    const opened = session(backendOn(theirs, place), { tokenRetentionMs: 1 });
    await putInService(opened);
    const beforeMs = Date.now();
    await grant(opened, "k", { ttlMs: 60_000 });
    const retainUntil = Number((await itemOf(theirs, place, "key k"))?.["retainUntil"]?.N);
    expect(retainUntil * 1_000).toBeGreaterThanOrEqual(beforeMs + 60_000 - 1_000);
    expect(retainUntil * 1_000).toBeLessThan(beforeMs + 120_000);
    expect(await itemOf(theirs, place, "meta")).not.toHaveProperty("retainUntil");

    const paused = { pausedMs: 1, resumedMs: undefined, label: "", revision: 1 };
    const retentionAfter = async (record: JobRecord): Promise<number> => {
      await new Replica(opened).merge("j", { record, claimAgeMs: 0, mustWrite: true });
      const seconds = Number((await itemOf(theirs, place, "job j"))?.["retainUntil"]?.N);
      return Math.round((seconds * 1_000 - Date.now()) / 86_400_000);
    };
    expect(await retentionAfter(NO_JOB)).toBe(41);
    expect(await retentionAfter({ ...NO_JOB, pause: paused })).toBeNaN();
  });
});
