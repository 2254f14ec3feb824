import { readFileSync } from "node:fs";
import { expect } from "vitest";
import { createLocker } from "../../../src/api/create-locker.js";
import { acquire, ALICE, BOB, grant, proposal, putInService } from "../../tools/kit.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { backendOn, test } from "./kit.js";
import type { Meddle } from "./meddler.js";

const PAGE = readFileSync(new URL("../../../docs/backends/dynamodb.md", import.meta.url), "utf8");
const DETAILS = readFileSync(
  new URL("../../../docs/internals/adapters/dynamodb.md", import.meta.url),
  "utf8",
);

/** The settings of a locker with one backend. */
const ONE = { backends: 1, quorum: 1, maxValidityMs: 30_000 };

interface Units {
  reads: number;
  writes: number;
}

/** The capacity units that DynamoDB charges, which it reports on request. */
function counting(sum: Units): Meddle {
  return async ({ operation }, forward) => {
    const reply = await forward({ ReturnConsumedCapacity: "TOTAL" });
    const { ConsumedCapacity } = JSON.parse(reply.text) as { ConsumedCapacity?: unknown };
    const units = [ConsumedCapacity].flat().map((each) => Number(Reflect.get(Object(each), "CapacityUnits")));
    const isRead = operation === "BatchGetItem" || operation === "Scan";
    for (const each of units) sum[isRead ? "reads" : "writes"] += each;
    return reply;
  };
}

await describeWithServer("dynamodb", "docs/backends/dynamodb.md", () => {
  test("names the units and prices of the requests that are made", async ({
    place,
    meddled,
    session,
    after,
  }) => {
    const sum = { reads: 0, writes: 0 };
    const theirs = await meddled(place, counting(sum));
    const opened = session(backendOn(theirs, place), ONE);
    await putInService(opened);
    const [, read, write] = /\$([\d.]+) for a million reads and \$([\d.]+) for a million writes/.exec(
      DETAILS.replaceAll("\n", " "),
    ) ?? [""];
    const rowOf = async (event: string, happen: () => Promise<unknown>): Promise<string> => {
      Object.assign(sum, { reads: 0, writes: 0 });
      await happen();
      const price = (sum.reads * Number(read) + sum.writes * Number(write)).toFixed(2);
      return `${event} | ${sum.reads} | ${sum.writes} | $${price}`;
    };
    const locker = createLocker({ backends: [backendOn(theirs, place)] });
    after(() => locker.close());
    await locker.withLock("another", () => undefined);
    const lock = (): Promise<unknown> => locker.withLock("k", () => undefined);
    const extension = { key: "k", owner: ALICE, ttlMs: 10_000, token: proposal(), mayHeal: true };
    const rows = [
      await rowOf("a lock and its release", lock),
      await grant(opened, "k", { ttlMs: 10_000 }).then(() =>
        rowOf("an extension", () => opened.extend(extension)),
      ),
      await rowOf("an attempt to lock a key that another client holds", () =>
        acquire(opened, "k", { owner: BOB }),
      ),
    ];
    const printed = DETAILS.split("\n").filter((line) => /^\| an? .*\$/.test(line));
    expect(printed.map((line) => line.replaceAll(/ {2,}/g, " "))).toEqual(rows.map((row) => `| ${row} |`));
  });

  test("lists the permissions that locking needs", async ({ place, meddled, session }) => {
    const used = new Set<string>();
    const noting: Meddle = ({ operation }, forward) => {
      used.add(`dynamodb:${operation}`);
      return forward();
    };
    const opened = session(backendOn(await meddled(place, noting), place));
    await putInService(opened);
    await grant(opened, "k");
    await opened.list({ prefix: "", cursor: undefined, pageSize: 9 });
    await opened.forceRelease("k");
    await opened.quarantine();
    const [, policy = ""] = /```json\n([\s\S]*?)```/.exec(PAGE) ?? [];
    expect([...used].sort()).toEqual((JSON.parse(policy) as { Action: readonly string[] }).Action);
  });
});
