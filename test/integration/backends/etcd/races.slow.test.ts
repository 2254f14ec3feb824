/** The races of etcd's leases. `../every/conflicts.ts` has the conditions of its transactions. */
import type { Etcd3 } from "etcd3";
import { expect, vi } from "vitest";
import { etcd } from "../../../../src/backends/etcd.js";
import { LockLeases } from "../../../../src/backends/etcd/lock-leases.js";
import { parseMetadata } from "../../../../src/core/protocol/metadata-format.js";
import { readKey } from "../../../../src/testing/conformance/one-record.js";
import { acquire, ALICE, expectFault, grant, placeOn, proposal, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startEtcd } from "../../../support/servers/start-etcd.js";
import { adaptersClient, DEPLOYMENT, keysOf, test, TTL_MS } from "./kit.js";

const MORE = { ttlMs: TTL_MS };
const READ = { mayLockForMs: undefined };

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
  test("an expired lease of counters is replaced, and the write succeeds", async ({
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
    const own = adaptersClient();
    const looking = client(running);
    for (const { ID } of (await looking.leaseClient.leaseLeases()).leases) {
      await looking.leaseClient.leaseRevoke({ ID });
    }
    expect(await keysOf(running, "ql/f/")).toEqual([]);
    const fence = proposal();
    const reply = await opened.acquire({ key: "b", owner: ALICE, ttlMs: TTL_MS, proposal: fence });
    expect(reply).toMatchObject({ kind: "granted", fence });
    expect(await keysOf(running, "ql/f/")).toEqual(["ql/f/b"]);

    // After any other error, the write may have happened, so it is no conflict.
    beforeNextWrite(own, () => Promise.reject(new Error("etcdserver: leader changed")));
    await expectFault(acquire(opened, "c", MORE), "BACKEND_TIMEOUT");
  });

  test("a new incarnation doesn't inherit the age of a quarantine that is still running", async ({
    server,
    client,
    session,
  }) => {
    const running = await server("etcd-3.5");
    await session(etcd(client(running)), { quarantineMs: 600_000 }).quarantine();

    const opened = session(etcd(client(running)), { quarantineMs: 300_000 });
    await opened.quarantine();
    expect(await opened.status()).toMatchObject({ kind: "quarantined", quarantineMs: 300_000 });
  });

  test("a quarantine keeps its lease if the server is assumed to be new", async ({
    server,
    client,
    session,
  }) => {
    const running = await server("etcd-3.5");
    const opened = session(etcd(client(running)), { quarantineMs: 600_000 });
    await opened.quarantine();
    const stored = async (): Promise<unknown> => (await client(running).get("ql/quarantine").exec()).kvs;
    const before = await stored();

    expect(await opened.assumeIntact((await opened.status()).identity.incarnation)).toBe(true);
    expect(await stored()).toEqual(before);
    expect(await opened.status()).toMatchObject({ kind: "quarantined" });
  });

  test("the metadata record isn't replaced if its quarantine has expired since the read", async ({
    server,
    client,
    session,
    after,
  }) => {
    const running = await server("etcd-3.5");
    const backend = etcd(client(running));
    await session(backend).quarantine();
    const store = backend.open(DEPLOYMENT);
    after(() => store.close());
    const { metadata, origin } = await store.read([], READ);

    await client(running).delete().key("ql/quarantine");
    expect(await store.swapMetadata(metadata?.value ?? "", metadata?.version, origin)).toBe("conflict");
  });

  test("a metadata record that was deleted during its quarantine is written again", async ({
    server,
    client,
    session,
  }) => {
    const running = await server("etcd-3.5");
    const opened = session(etcd(client(running)));
    await opened.quarantine();
    await client(running).delete().key("ql/meta");
    expect((await opened.status()).kind).toBe("blank");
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

await describeWithServer("etcd-3.5", "on one etcd", () => {
  const worldTest = test
    .extend<{ place: { port: number; prefix: string } }>({
      place: placeOn(
        () => startEtcd("etcd-3.5"),
        (port, n) => ({ port, prefix: `place${n}` }),
      ),
    })
    .extend("world", async ({ place, client, inService, after }) => {
      const { prefix } = place;
      const store = etcd(client(place), { prefix }).open(DEPLOYMENT);
      after(() => store.close());
      return { prefix, store, admin: client(place), opened: await inService(place, { prefix }) };
    });

  worldTest(
    "a lock whose counter was deleted can be released",
    async ({ world: { prefix, admin, opened } }) => {
      await grant(opened, "k", { ttlMs: 60_000 });
      await admin.delete().key(`${prefix}/f/k`);
      expect(await opened.release("k", ALICE)).toBe("released");
    },
  );

  worldTest(
    "a quarantine without a lease never ends by itself",
    async ({ world: { prefix, admin, store } }) => {
      await admin.put(`${prefix}/quarantine`).value("");
      const { metadata } = await store.read([], READ);
      expect(parseMetadata(metadata?.value ?? "")?.quarantinedUntil).toBe(Number.MAX_SAFE_INTEGER);
    },
  );

  worldTest(
    "a metadata record of an unknown format is kept as it is, and refused",
    async ({ world: { store, opened } }) => {
      const { metadata, origin } = await store.read([], READ);
      await store.swapMetadata("foreign data", metadata?.version, origin);
      await expectFault(opened.status(), "BACKEND_METADATA_MISMATCH", /unknown format: .foreign data/);
    },
  );

  worldTest("a batch whose reply is malformed is not sent again", async ({ world: { store } }) => {
    await store.read([], READ);
    const txn = vi.spyOn(adaptersClient().kv, "txn").mockResolvedValue({} as never);
    const reads = await Promise.allSettled(["a", "b"].map((key) => readKey(store, key, READ)));
    expect(reads).toMatchObject([{ status: "rejected" }, { status: "rejected" }]);
    expect(txn).toHaveBeenCalledOnce();
  });

  worldTest(
    "no more than 1024 keys are remembered as not worth preparing a lease for",
    async ({ world: { store }, after }) => {
      const lasting = vi.spyOn(LockLeases.prototype, "lasting").mockResolvedValue("1");
      after(() => lasting.mockRestore());
      const refuse = async (key: string) =>
        store.discard?.(
          await readKey(store, key, { mayLockForMs: TTL_MS, acquire: { ticket: undefined } }),
          key,
        );
      await refuse("first");
      await Promise.all(Array.from({ length: 1_024 }, (_, i) => refuse(`k${i}`)));
      lasting.mockClear();
      await refuse("first");
      expect(lasting).toHaveBeenCalledOnce();
    },
  );
});
