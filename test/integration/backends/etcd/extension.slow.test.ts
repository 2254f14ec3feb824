/**
 * After an election, the remaining time that an etcd lease shows can't be trusted. So no extension relies on
 * it.
 */
import { expect } from "vitest";
import { etcd } from "../../../../src/backends/etcd.js";
import { ALICE, eventually, grant, putInService } from "../../../support/kit.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { fakeClock } from "../../../unit/backends/fake-clock.js";
import { test } from "./kit.js";

await describeWithServers(["etcd-3.5", "etcd-3.4"], "an extension", (name) => {
  test("moves the lock to a new etcd lease that is as long as the old one, even if that would last long enough", async ({
    server,
    client,
    inService,
  }) => {
    const running = await server(name);
    const [session, { kv, leaseClient }] = [await inService(running), client(running)];
    const token = await grant(session, "k", { ttlMs: 9_000 });
    const leaseOfLock = async (): Promise<string> =>
      (await kv.range({ key: Buffer.from("ql/l/k") })).kvs[0]?.lease ?? "";

    const leases = [await leaseOfLock()];
    for (let i = 0; i < 5; i++) {
      const reply = await session.extend({ key: "k", owner: ALICE, token, ttlMs: 3_000, mayHeal: false });
      expect(reply.kind).toBe("extended");
      leases.push(await leaseOfLock());
    }
    expect(new Set(leases).size).toBe(leases.length);

    const { grantedTTL } = await leaseClient.leaseTimeToLive({ ID: await leaseOfLock() });
    expect(Number(grantedTTL)).toBeGreaterThan(3);
    expect(Number(grantedTTL)).toBeLessThanOrEqual(9);
    expect(await session.release("k", ALICE)).toBe("released");
  });

  test("by 58 s doesn't shorten a lock that has 58.5 s left", async ({ server, client, session: open }) => {
    const running = await server(name);
    const { kv, leaseClient } = client(running);
    const session = open(etcd(client(running)), { maxValidityMs: 60_000 });
    await putInService(session);
    const advance = fakeClock();
    const token = await grant(session, "k", { ttlMs: 59_000 });
    advance(500);
    await session.extend({ key: "k", owner: ALICE, token, ttlMs: 58_000, mayHeal: false });

    const ID = (await kv.range({ key: Buffer.from("ql/l/k") })).kvs[0]?.lease ?? "";
    expect((await leaseClient.leaseTimeToLive({ ID })).grantedTTL).toBe("59");
  });

  test("of a long lock rounds its remaining time down, so that confirmations don't prolong it", async ({
    server,
    client,
    inService,
  }) => {
    const running = await server(name);
    const [session, { kv, leaseClient }] = [await inService(running), client(running)];
    const owner = ALICE.replace(/^\w+/, "$&~3600000");
    const token = await grant(session, "k", { owner, ttlMs: 3_600_000 });
    await session.extend({ key: "k", owner, token, ttlMs: 3_500_000, mayHeal: false });

    const ID = (await kv.range({ key: Buffer.from("ql/l/k") })).kvs[0]?.lease ?? "";
    const { grantedTTL } = await leaseClient.leaseTimeToLive({ ID });
    expect(Number(grantedTTL)).toBeGreaterThan(3_500);
    expect(Number(grantedTTL)).toBeLessThan(3_600);
  });

  test("by a short TTL takes nothing off a long lock", async ({ server, inService }) => {
    const session = await inService(await server(name));
    const owner = ALICE.replace(/^\w+/, "$&~3600000");
    const endsAtMs = performance.now() + 3_600_000;
    const token = await grant(session, "k", { owner, ttlMs: 3_600_000 });
    for (let i = 0; i < 10; i++)
      await session.extend({ key: "k", owner, token, ttlMs: 5_000, mayHeal: false });

    // etcd rounds down to seconds.
    const { lock } = await session.inspect("k");
    expect(lock?.remainingMs).toBeGreaterThan(endsAtMs - performance.now() - 1_000);
  });

  test("of many long locks shares etcd leases, which neither grow nor end under the last lock", async ({
    server,
    client,
    inService,
  }) => {
    const running = await server(name);
    const [session, { kv, leaseClient }] = [await inService(running), client(running)];
    const owner = ALICE.replace(/^\w+/, "$&~3600000");
    const keys = Array.from({ length: 50 }, (_, i) => `k${i}`);
    const tokens = await Promise.all(keys.map((key) => grant(session, key, { owner, ttlMs: 9_000 })));
    const leaseOf = async (key: string): Promise<string> =>
      (await kv.range({ key: Buffer.from(`ql/l/${key}`) })).kvs[0]?.lease ?? expect.fail("no lock");

    for (let round = 0; round < 5; round++) {
      await Promise.all(
        keys.map((key, i) =>
          session.extend({ key, owner, token: tokens[i] ?? 0n, ttlMs: 3_600_000, mayHeal: false }),
        ),
      );
      expect(new Set(await Promise.all(keys.map(leaseOf))).size).toBeLessThan(10);
    }

    await Promise.all(keys.slice(0, -1).map((key) => session.release(key, owner)));
    const ID = await leaseOf("k49");
    expect(Number((await leaseClient.leaseTimeToLive({ ID })).grantedTTL)).toBeLessThanOrEqual(3_601);
    expect(await session.release("k49", owner)).toBe("released");
    await eventually(
      "its lease is revoked",
      async () => Number((await leaseClient.leaseTimeToLive({ ID })).TTL) === -1,
    );
  });

  test("of a long lock leaves no etcd lease behind, and neither does its release", async ({
    server,
    client,
    inService,
  }) => {
    const running = await server(name);
    const [session, { kv, leaseClient }] = [await inService(running), client(running)];
    const [owner, ttlMs] = [ALICE.replace(/^\w+/, "$&~3600000"), 3_600_000];
    const token = await grant(session, "k", { owner, ttlMs });

    const leases: string[] = [];
    for (let i = 0; i < 4; i++) {
      await session.extend({ key: "k", owner, token, ttlMs: ttlMs - 5_000 * (i % 2), mayHeal: false });
      leases.push((await kv.range({ key: Buffer.from("ql/l/k") })).kvs[0]?.lease ?? expect.fail("no lock"));
    }
    expect(await session.release("k", owner)).toBe("released");

    const secondsLeft = async (ID: string): Promise<number> =>
      Number((await leaseClient.leaseTimeToLive({ ID })).TTL);
    await eventually("all of its leases are revoked", async () =>
      (await Promise.all(leases.map(secondsLeft))).every((seconds) => seconds === -1),
    );
  });
});
