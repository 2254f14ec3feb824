/** A server that restarts from a snapshot brings back old locks. */
import { expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import type { Locker } from "../../../../src/index.js";
import { Snapshot } from "../../../../src/backends/redis/snapshot.js";
import { initServers } from "../../../support/init-servers.js";
import { eventually, test } from "../../../support/kit.js";
import { DOCUMENTED_ACL as aclLines } from "../../../support/servers/documented-acl.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { STOCK_PERSISTENCE } from "../../../support/servers/start-redis.js";

await describeWithServer("redis-7", "a restart from a snapshot", () => {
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
