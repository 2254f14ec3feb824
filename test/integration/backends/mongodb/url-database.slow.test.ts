/** Clients of one server whose URLs name different databases. */
import { MongoClient } from "mongodb";
import { expect } from "vitest";
import { mongodb } from "../../../../src/backends/mongodb.js";
import { openLocker } from "../../../../src/config/index.js";
import type { Locker } from "../../../../src/index.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { test as mongoTest } from "./kit.js";

const REFUSED = { code: "DEPLOYMENT_MISMATCH" };

/** The locks are in the default database, so each test has a collection of its own. */
const test = mongoTest.extend<{ at: (path: string, query?: string) => Promise<Locker> }>({
  at: ({ place, after }, use) =>
    use(async (path, query = "") => {
      const url = `mongodb://127.0.0.1:${place.port}/${path}?name=mongo&collection=${place.database}${query}`;
      const opened = await openLocker({ file: false, env: {}, backends: [url] });
      after(() => opened.close());
      opened.on("warning", () => undefined);
      return opened;
    }),
});

async function report(locker: Locker): Promise<"ran" | "skipped"> {
  return (await locker.tryWithLock("report", { minHoldMs: 300_000 }, () => undefined)) ? "ran" : "skipped";
}

await describeWithServer("mongodb-8", "the database in a MongoDB URL", () => {
  test.for(["shop_staging", "test"])("refuses another than %s, which came first", async (first, { at }) => {
    expect(await report(await at(first))).toBe("ran");
    expect(await report(await at(first))).toBe("skipped");

    const message = new RegExp(`"${first}".*"shop".*database=quorum_lock.*stop all of its clients`);
    await expect(at("shop")).rejects.toMatchObject({
      ...REFUSED,
      message: expect.stringMatching(message),
    });
  });

  test("lets a client choose with the database option", async ({ at }) => {
    await report(await at("shop_staging"));
    expect(await report(await at("shop", "&database=quorum_lock"))).toBe("skipped");
    expect(await report(await at("shop", "&database=shop"))).toBe("ran");
  });

  test("refuses one of two clients that start at once", async ({ at }) => {
    const lockers = await Promise.all([at("shop_staging"), at("shop")]);
    const outcomes = lockers.map((each) => report(each).catch(({ code }: { code: string }) => code));
    expect(new Set(await Promise.all(outcomes))).toEqual(new Set([REFUSED.code, "ran"]));
  });

  test.for(["", "admin"])("isn't refused if it is %j", async (path, { at }) => {
    await report(await at("shop"));
    expect(await report(await at(path))).toBe("skipped");
  });

  test.for(["", "admin"])(
    "refuses nobody if it was %j, even after a new membership",
    async (path, { at }) => {
      await report(await at(path));
      const shop = await at("shop");
      await shop.admin.quarantine("mongo");
      await expect((await at("shop_staging")).admin.bootstrap()).resolves.toMatchObject({
        outcome: "in-use",
      });
    },
  );

  test("outlasts a new membership from a client that records none", async ({ at }) => {
    await report(await at("shop"));
    const operator = await at("");
    await operator.admin.quarantine("mongo");
    await expect(at("shop_staging")).rejects.toMatchObject(REFUSED);
  });

  test("counts for the application's own client too", async ({ place, locker, after }) => {
    const withClient = (path: string): Locker => {
      const client = new MongoClient(`mongodb://127.0.0.1:${place.port}/${path}`);
      after(() => client.close());
      return locker({ backends: [mongodb(client, { collection: place.database })] });
    };
    expect(await report(withClient("shop_staging"))).toBe("ran");
    await expect(report(withClient("shop"))).rejects.toMatchObject(REFUSED);
    await expect(withClient("shop").isLocked("report")).rejects.toMatchObject(REFUSED);
    await expect(withClient("shop").admin.bootstrap()).rejects.toMatchObject(REFUSED);
    expect(await report(withClient(""))).toBe("skipped");
  });
});
