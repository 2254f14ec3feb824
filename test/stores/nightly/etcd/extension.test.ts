/** After an election, the remaining time that an etcd lease shows can't be trusted. So no extension relies on it. */
import { expect } from "vitest";
import { ALICE, grant } from "../../../tools/kit.ts";
import { describeWithServer } from "../../../tools/servers/needs.ts";
import { test } from "./kit.ts";

await describeWithServer("etcd-3.4", "an extension", () => {
  test("moves the lock to a new etcd lease that is as long as the old one, even if that would last long enough", async ({
    server,
    client,
    inService,
  }) => {
    const running = await server("etcd-3.4");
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
});
