/** A slot of a real Cluster moves, in the steps that `redis-cli --cluster reshard` takes. */
import { Cluster } from "ioredis";
import { expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { acquire, ALICE, BOB, expectFault, grant, test } from "../../../support/kit.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { startCluster } from "../../../support/servers/redis-groups.js";

await describeWithServers(["redis-7", { nightly: "valkey-9" }], "a slot that moves", (server) => {
  test("grants no lower token, keeps its held locks, and finishes its move", async ({ session, after }) => {
    const cluster = await startCluster({ server, nodes: 3 });
    after(() => cluster.stop());
    const seeds = cluster.nodes.map(({ port }) => ({ host: "127.0.0.1", port }));
    const client = new Cluster(seeds, { lazyConnect: true, retryDelayOnTryAgain: 1 });
    const opened = session(redis(client, { durable: true }));
    const extend = async (key: string, token: bigint) =>
      (await opened.extend({ key, owner: ALICE, ttlMs: 60_000, token, mayHeal: false })).kind;

    // The brace ends the hash tag, so these keys share a slot.
    const [free, held] = ["tag}free", "tag}held"];
    const raised = (await grant(opened, free)) + 3_600_000_000n;
    await extend(free, raised);
    await opened.release(free, ALICE);
    const token = await grant(opened, held, { ttlMs: 60_000 });

    const sizes = await Promise.all(cluster.nodes.map((node) => node.cli("DBSIZE")));
    const source = cluster.nodes[sizes.indexOf(3)] ?? expect.fail("no node has the keys");
    const target = cluster.nodes[sizes.indexOf(0)] ?? expect.fail("no node is empty");
    const slot = Number(await source.cli("CLUSTER", "KEYSLOT", ":tag"));
    const targetId = String(await target.cli("CLUSTER", "MYID"));
    await target.cli("CLUSTER", "SETSLOT", slot, "IMPORTING", String(await source.cli("CLUSTER", "MYID")));
    await source.cli("CLUSTER", "SETSLOT", slot, "MIGRATING", targetId);

    await expectFault(acquire(opened, free, { owner: BOB }), "BACKEND_BUSY", /slot is moving/);
    await expectFault(opened.inspect(free), "BACKEND_BUSY");
    expect(await extend(held, token)).toBe("extended");

    const keys = (await source.cli("CLUSTER", "GETKEYSINSLOT", slot, 100)) as string[];
    expect(await source.cli("MIGRATE", "127.0.0.1", target.port, "", 0, 5_000, "KEYS", ...keys)).toBe("OK");
    expect(await extend(held, token)).toBe("extended");
    for (const node of [target, source]) await node.cli("CLUSTER", "SETSLOT", slot, "NODE", targetId);

    expect(await grant(opened, free, { owner: BOB })).toBeGreaterThan(raised);
    expect(await opened.release(held, ALICE)).toBe("released");
  });
});
