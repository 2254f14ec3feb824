/** A server that restarts from a snapshot has the right owner for a lock, but may have an old expiry. */
import { expect } from "vitest";
import { redis } from "../../../src/backends/redis.js";
import type { Locker } from "../../../src/index.js";
import { Snapshot } from "../../../src/backends/redis/snapshot.js";
import { initServers } from "../../tools/init-servers.ts";
import { ALICE, DEPLOYMENT, eventually, grant, test } from "../../tools/kit.ts";
import { DOCUMENTED_ACL as aclLines } from "../../tools/servers/documented-acl.ts";
import { describeWithServer } from "../../tools/servers/needs.ts";
import { STOCK_PERSISTENCE } from "../../tools/servers/start-redis.ts";
import { SNAPSHOTS } from "./change-servers.cases.ts";

const { maxValidityMs, clockSkewMs } = DEPLOYMENT;

await describeWithServer("redis-7", "a restart from a snapshot", () => {
  test("ends its quarantine early, but keeps a lock for as long as a lost extension had promised", async ({
    servers,
    client,
    session,
    locker,
  }) => {
    const three = await servers(3, { args: SNAPSHOTS, aclLines });
    const [first = expect.fail("no server"), second = expect.fail("no server")] = three;
    const backends = three.map((each) => redis(client(each)));
    await initServers(three, { maxValidityMs, clockSkewMs });
    // This holder's heartbeat ends the quarantine.
    await locker({ backends, maxValidityMs, clockSkewMs }).acquire("other", { ttlMs: maxValidityMs });

    const [restarted, witness] = [session(redis(client(first))), session(redis(client(second)))];
    const token = await grant(restarted, "job", { ttlMs: maxValidityMs / 2 });
    await grant(witness, "job", { ttlMs: maxValidityMs / 2 });
    await first.cli("SAVE");
    for (const each of [restarted, witness]) {
      await each.extend({ key: "job", owner: ALICE, ttlMs: maxValidityMs, token, mayHeal: false });
    }
    await first.restart("kept");

    await eventually("a quarantine", async () => (await restarted.status()).kind === "quarantined");
    await eventually("its end", async () => (await restarted.status()).kind !== "quarantined");
    const { lock } = await restarted.inspect("job");
    const { lock: extended } = await witness.inspect("job");
    expect(extended?.remainingMs, "it has ended early").toBeGreaterThan(maxValidityMs / 4);
    expect(lock?.remainingMs).toBeGreaterThanOrEqual(extended?.remainingMs ?? Infinity);
  });

  test("with the stock configuration, brings back a released lock that blocks nobody and revokes no lease", async ({
    servers,
    client,
    locker,
  }) => {
    const three = await servers(3, { args: STOCK_PERSISTENCE, aclLines });
    const [first = expect.fail("no server")] = three;
    await initServers(three);
    const open = (): Locker => locker({ backends: three.map((each) => redis(client(each))), fanOut: "all" });
    const hasLock = async (): Promise<boolean> => (await first.cli("EXISTS", "ql:{:job}:l")) === 1;

    await open().withLock("job", { ttlMs: 600_000 }, async () => {
      await eventually("the lock", hasLock);
      await first.cli("SAVE");
    });
    await eventually("the release", async () => !(await hasLock()));
    await first.restart("kept");
    expect(await hasLock()).toBe(true);

    // The first lock makes sure that the second attempt hears from the restarted server.
    const next = open();
    await next.withLock("other", () =>
      eventually("a quarantine", async () => next.status().backends[0]?.state === "quarantined"),
    );
    for (let i = 0; i < 20; i++) {
      const lease = await next.acquire("job", { waitMs: 5_000 });
      await lease.extend();
      await lease.release();
    }
  });
});

test.for<[what: string, savePoints: string, infos: string[], outcome: RegExp]>([
  ["has an append-only file", "60 1", ["aof_enabled:1"], /^true$/],
  [
    "takes a while",
    "60 1",
    ["", "rdb_bgsave_in_progress:1", "rdb_last_bgsave_status:ok"],
    /^false,false,true$/,
  ],
  [
    "is already saving older data",
    "60 1",
    ["rdb_bgsave_in_progress:1", "rdb_last_bgsave_status:ok"],
    /^false,false$/,
  ],
  ["fails", "60 1", ["", "rdb_last_bgsave_status:err"], /^false,.*could not write its snapshot/],
  ["no longer takes snapshots, but has one", "", ["rdb_saves:1"], /has an old snapshot/],
])(
  "a save only succeeds once the data is on disk, on a server that %s",
  async ([, savePoints, infos, outcome]) => {
    const replies: Record<string, unknown> = {
      CONFIG: ["save", savePoints],
      BGSAVE: "Background saving started",
    };
    const snapshot = new Snapshot({ backend: "b", command: async (name) => replies[name] });
    const results = [];
    for (const info of infos) {
      replies["INFO"] = info;
      results.push(await snapshot.save().catch(String));
    }
    expect(results.join()).toMatch(outcome);
  },
);
