/** `isLocked` and `list` read many keys and the server's state in one script. */
import { Cluster } from "ioredis";
import { expect, vi } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import type { Locker } from "../../../../src/core/api/locker.js";
import { Endpoint } from "../../../../src/core/locker/endpoint/endpoint.js";
import { test } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startCluster } from "../../../support/servers/redis-server.js";

async function lockAll(locker: Locker, keys: readonly string[]): Promise<void> {
  locker.on("warning", () => undefined);
  await locker.admin.bootstrap();
  await Promise.all(
    keys.map((key) =>
      locker.acquire(key, { ttlMs: 30_000, keepAlive: false }).then((lease) => lease.detach()),
    ),
  );
}

await describeWithServer("redis-7", "reads on Redis", () => {
  test("a listing sends a request for each hundred locks, not for each lock", async ({
    server,
    client,
    locker,
    after,
  }) => {
    const listing = locker({ backends: [redis(client(await server()))] });
    const keys = Array.from({ length: 1_000 }, (_, i) => `"k\\/é${i}`);
    await lockAll(listing, keys);
    const sent = vi.spyOn(Endpoint.prototype, "send");
    after(() => sent.mockRestore());

    const held = [];
    for await (const { key, state } of listing.admin.list({ limit: 2_000 }))
      if (state === "held") held.push(key);
    expect(held.sort()).toEqual(keys.sort());
    expect(sent.mock.calls.length).toBeLessThanOrEqual(20);
  });

  test("the releases of concurrent minimum holds share their reads", async ({ server, client, locker }) => {
    const running = await server();
    const holder = locker({ backends: [redis(client(running))] });
    await lockAll(holder, ["first"]);
    await running.cli("CONFIG", "RESETSTAT");

    const hold = (i: number) => holder.tryWithLock(`job:${i}`, { minHoldMs: 60_000 }, () => undefined);
    expect(await Promise.all(Array.from({ length: 50 }, (_, i) => hold(i)))).not.toContain(undefined);
    const stats = String(await running.cli("INFO", "commandstats"));
    const [, calls] = /cmdstat_info:calls=(\d+)/.exec(stats) ?? [];
    expect(Number(calls)).toBeLessThan(15);
  });

  test("a damaged record only fails the read of its own key", async ({ server, client, locker }) => {
    const running = await server();
    const reader = locker({ backends: [redis(client(running))] });
    await lockAll(reader, ["held"]);
    await running.cli("RPUSH", "ql:{:list}:l", "a");
    await running.cli("SET", "ql:{:text}:l", 'say "hello"\n\\\0');
    await running.cli("SET", "ql:{:count}:f", "");

    const answers = ["held", "list", "text", "count", "free"].map((key) =>
      reader.isLocked(key).catch(({ votes }: { votes: { code: string }[] }) => votes[0]?.code),
    );
    const damaged = "BACKEND_WRONG_TYPE";
    expect(await Promise.all(answers)).toEqual([true, damaged, damaged, damaged, false]);

    const listing = reader.admin.list();
    const states: Record<string, string> = {};
    for await (const { key, state } of listing) states[key] = state;
    expect(states).toEqual({ held: "held", list: "unknown", text: "unknown" });
    expect(listing.coverage.complete).toBe(true);
  });

  test("a key that a restart from a snapshot has lost doesn't show as free", async ({
    server,
    client,
    locker,
  }) => {
    const running = await server();
    const reader = locker({ backends: [redis(client(running))] });
    await lockAll(reader, []);
    await running.cli("SAVE");
    await lockAll(reader, ["held"]);
    await running.restart("kept");

    const fresh = locker({ backends: [redis(client(running))] });
    await expect(fresh.isLocked("held")).rejects.toMatchObject({ code: "QUARANTINED" });
  });

  test("a Cluster answers for keys in different slots", async ({ locker, after }) => {
    const cluster = await startCluster();
    after(() => cluster.stop());
    const nodes = cluster.nodes.map(({ port }) => ({ host: "127.0.0.1", port }));
    const reader = locker({
      backends: [redis(new Cluster(nodes, { lazyConnect: true }))],
      restartGuard: "off",
    });
    await reader.acquire("held");

    expect(await Promise.all(["held", "free"].map((key) => reader.isLocked(key)))).toEqual([true, false]);
    expect((await reader.admin.inspect("held")).state).toBe("held");
  });
});
