/** Changes between a read and its write. The transaction compares everything that was read. */
import type { Etcd3 } from "etcd3";
import { expect } from "vitest";
import { etcd } from "../../../src/backends/etcd.js";
import { acquire, ALICE, grant, proposal, putInService } from "../../tools/kit.ts";
import { describeWithServer } from "../../tools/servers/needs.ts";
import { adaptersClient, DEPLOYMENT, keysOf, test, TTL_MS } from "./kit.ts";

const MORE = { ttlMs: TTL_MS };

/** Does something before the next transaction that writes, once. */
function beforeNextWrite(client: Etcd3, meanwhile: () => Promise<unknown>): void {
  const txn = client.kv.txn.bind(client.kv);
  client.kv.txn = async (...args: Parameters<typeof txn>) => {
    if (args[0].compare !== undefined) {
      client.kv.txn = txn;
      await meanwhile();
    }
    return txn(...args);
  };
}

await describeWithServer("etcd-3.5", "between a read and its write", () => {
  test("a shorter extension does not shorten a longer one", async ({
    server,
    client,
    session,
    inService,
  }) => {
    const running = await server("etcd-3.5");
    const other = await inService(running);
    const token = await grant(other, "k", { ttlMs: 2_000 });
    const opened = session(etcd(client(running)));
    await opened.status();
    const own = adaptersClient();
    const extend = { key: "k", owner: ALICE, token, mayHeal: false };
    beforeNextWrite(own, () => other.extend({ ...extend, ttlMs: 9_000 }));
    expect((await opened.extend({ ...extend, ttlMs: 4_000 })).kind).toBe("extended");
    expect((await opened.inspect("k")).lock?.remainingMs).toBeGreaterThan(5_000);
  });

  test("an expired counter lease is replaced, and the lock is granted", async ({
    server,
    client,
    session,
    inService,
  }) => {
    const running = await server("etcd-3.5");
    await inService(running);
    const opened = session(etcd(client(running)));
    await grant(opened, "a", MORE);
    await opened.release("a", ALICE);
    const looking = client(running);
    for (const { ID } of (await looking.leaseClient.leaseLeases()).leases) {
      await looking.leaseClient.leaseRevoke({ ID });
    }
    expect(await keysOf(running, "ql/f/")).toEqual([]);
    const fence = proposal();
    const reply = await opened.acquire({ key: "b", owner: ALICE, ttlMs: TTL_MS, proposal: fence });
    expect(reply).toMatchObject({ kind: "granted", fence });
    expect(await keysOf(running, "ql/f/")).toEqual(["ql/f/b"]);
  });

  test("a quarantine doesn't look older after a client with a longer one reclaims the server", async ({
    server,
    client,
    session,
  }) => {
    const running = await server("etcd-3.5");
    const first = session(etcd(client(running)));
    const { incarnation } = (await first.status()).identity;
    const [leftover, ours] = ["old/2.0/a/a/1", "new/2.0/a/a/1"];
    await first.installMembership(incarnation, leftover);

    const cautious = session(etcd(client(running)), { quarantineMs: 600_000 });
    await cautious.installMembership(incarnation, ours, { leftover });
    const status = await cautious.status();
    expect(status.identity.membership).toBe(ours);
    if (status.kind !== "quarantined") expect.fail("the quarantine is over");
    expect(status.quarantineMs - status.remainingMs).toBeLessThan(DEPLOYMENT.quarantineMs);
  });

  test("a metadata record that was deleted during its quarantine is written again", async ({
    server,
    client,
    session,
  }) => {
    const running = await server("etcd-3.5");
    const opened = session(etcd(client(running)));
    expect((await opened.status()).kind).toBe("quarantined");
    await client(running).delete().key("ql/meta");
    expect((await opened.status()).kind).toBe("quarantined");
    await putInService(opened);
    await grant(opened, "k", MORE);
  });

  test("foreign values under keys of a lock are refused and not changed", async ({
    server,
    client,
    inService,
  }) => {
    const running = await server("etcd-3.5");
    const opened = await inService(running);
    const theirs = client(running);
    for (const key of ["ql/l/theirs", "ql/f/theirs too"]) await theirs.put(key).value("foreign data");
    for (const key of ["theirs", "theirs too"]) {
      await expect(acquire(opened, key, MORE)).rejects.toMatchObject({ code: "BACKEND_WRONG_TYPE" });
    }
    expect(await theirs.get("ql/l/theirs").string()).toBe("foreign data");
    expect(await theirs.get("ql/f/theirs too").string()).toBe("foreign data");
  });
});
