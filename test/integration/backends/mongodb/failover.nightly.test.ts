/** A replica set of three with default settings, whose primary steps down, crashes or freezes. */
import { MongoClient } from "mongodb";
import { expect } from "vitest";
import { mongodb } from "../../../../src/backends/mongodb.js";
import { loadConfig } from "../../../../src/config/index.js";
import type { Lease, Locker } from "../../../../src/index.js";
import {
  acquire,
  ALICE,
  BOB,
  eventually,
  figure,
  grant,
  proposal,
  putInService,
} from "../../../support/kit.js";
import { adminCommand } from "../../../support/servers/mongodb-replica-set.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { recordingClient, test } from "./kit.js";

const NOT_WRITABLE_PRIMARY = 10_107;

/** Resolves to the time at which the lease is next extended, or rejects when it is lost. */
function nextExtension(locker: Locker, { signal }: Lease): Promise<number> {
  return new Promise((resolve, reject) => {
    locker.on("extended", () => resolve(performance.now()));
    signal.addEventListener("abort", () => reject(signal.reason as Error));
  });
}

await describeWithServer("mongodb-8", "a replica set", () => {
  test("loses no locks when its primary steps down", async ({ replicaSet, session }) => {
    const set = await replicaSet("mongodb-8");
    const first = await set.primary();
    // One host without the replica set's name, as hosting providers show it.
    const concerns = new Set<string>();
    const theirs = recordingClient(first, { writeConcern: { w: 1 } }, ({ command, commandName }) => {
      if (commandName === "update") concerns.add(JSON.stringify(command["writeConcern"]));
    });
    const opened = session(mongodb(theirs));
    await eventually("it is in service", () => putInService(opened));
    await eventually("it is held", () => grant(opened, "held", { ttlMs: 120_000 }));

    for (const next of set.members.filter((member) => member !== first)) {
      await eventually("it is elected", () => adminCommand(next, { replSetStepUp: 1 }));
      await eventually("the new primary is found", () => grant(opened, `k-${proposal()}`));
      const request = { key: "held", owner: ALICE, ttlMs: 120_000, token: proposal(), mayHeal: false };
      await eventually("it is extended", async () => (await opened.extend(request)).kind === "extended");
    }
    expect([...concerns]).toEqual([JSON.stringify({ w: "majority", j: true })]);
  });

  test.for([1, 8])(
    "retries the write of %i new keys if the primary has just stepped down",
    async (count, { replicaSet, session, client }) => {
      const set = await replicaSet("mongodb-8", [{}], ["--setParameter", "enableTestCommands=1"]);
      const primary = await set.primary();
      const opened = session(mongodb(client(primary)));
      await eventually("it is in service", () => putInService(opened));

      const data = {
        failCommands: ["update"],
        errorCode: NOT_WRITABLE_PRIMARY,
        errorLabels: ["RetryableWriteError"],
      };
      await adminCommand(primary, { configureFailPoint: "failCommand", mode: { times: 1 }, data });
      const keys = Array.from({ length: count }, (_, i) => `k${i}`);
      await Promise.all(keys.map((key) => grant(opened, key)));

      const { count: failures } = await adminCommand(primary, {
        configureFailPoint: "failCommand",
        mode: "off",
      });
      expect(failures).toBe(1);
    },
  );

  test("grants every key at most once while batches race with elections", async ({
    replicaSet,
    session,
    after,
  }) => {
    const set = await replicaSet("mongodb-8");
    const sessions = [ALICE, BOB].map((owner) => {
      const theirs = new MongoClient(set.url);
      after(() => theirs.close());
      return { owner, opened: session(mongodb(theirs), { maxValidityMs: 300_000 }) };
    });
    for (const { opened } of sessions) await eventually("it is in service", () => putInService(opened));

    const grants: { readonly key: string; readonly owner: string }[] = [];
    const race = async (round: number): Promise<boolean> => {
      const before = grants.length;
      const keys = Array.from({ length: 20 }, (_, i) => `${round} ${i}`);
      const tries = sessions.flatMap(({ owner, opened }) =>
        keys.map(async (key) => {
          if ((await acquire(opened, key, { owner, ttlMs: 300_000 })).kind === "granted")
            grants.push({ key, owner });
        }),
      );
      await Promise.allSettled(tries);
      return grants.length === before + keys.length;
    };
    let round = 0;
    const first = await set.primary();
    for (const next of set.members.filter((member) => member !== first)) {
      let isElected = false;
      const electing = eventually("it is elected", () => adminCommand(next, { replSetStepUp: 1 })).then(
        () => (isElected = true),
      );
      await eventually(
        "a whole batch is granted after the election",
        async () => (await race(round++)) && isElected,
      );
      await electing;
    }

    const stored = await Promise.all(
      grants.map(async ({ key }) => (await sessions[0]?.opened.inspect(key))?.lock?.owner),
    );
    expect(stored).toEqual(grants.map(({ owner }) => owner));
  });

  test.for([
    ["crashes", "kill"],
    ["freezes", "freeze"],
  ] as const)(
    "keeps leases with default settings alive when its primary %s",
    async ([what, fault], { replicaSet, locker, after }) => {
      const set = await replicaSet("mongodb-8");
      const primary = await set.primary();
      const theirs = new MongoClient(set.url);
      const config = await loadConfig({ file: false, env: {}, backends: [set.url] });
      // First, or the clients would wait for the frozen member when they close.
      after(() => Promise.all([primary.kill(), theirs.close(), config.close()]));
      const lockers = [locker({ backends: [mongodb(theirs)] }), locker(config.options)];
      const held = await Promise.all(
        lockers.map(async (each, i) => [each, await each.acquire(`job-${i}`, { keepAlive: true })] as const),
      );
      await Promise.all(held.map(([each, lease]) => nextExtension(each, lease)));

      await primary[fault]();
      const failedAt = performance.now();
      // An extension that was confirmed before the fault may still be reported.
      await Promise.all(lockers.map((each) => new Promise((resolve) => each.on("atRisk", resolve))));
      const extendedAt = await Promise.all(held.map(([each, lease]) => nextExtension(each, lease)));

      const seconds = (Math.max(...extendedAt) - failedAt) / 1000;
      figure(`MongoDB: leases are extended again after the primary ${what}`, `${seconds.toFixed(1)} s`);
    },
  );
});
