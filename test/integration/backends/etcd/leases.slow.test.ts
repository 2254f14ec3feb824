/** The leases that a locker leaves in etcd don't grow with its finished calls. */
import { expect } from "vitest";
import { etcd } from "../../../../src/backends/etcd.js";
import { createLocker } from "../../../../src/index.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { test } from "./kit.js";

const keysUpTo = (length: number): string[] => Array.from({ length }, (_, i) => `k${i}`);

await describeWithServers(["etcd-3.5"], "shared leases", (name) => {
  test("counters and tickets keep theirs, however many calls come and go", async ({
    server,
    client,
    after,
  }) => {
    const stock = client(await server(name));
    const [one, other] = [0, 1].map(() => createLocker({ backends: [etcd(stock)] }));
    if (one === undefined || other === undefined) throw new Error("no lockers");
    for (const locker of [one, other]) {
      locker.on("warning", () => undefined);
      after(() => locker.close());
    }

    const seen = { f: new Set<string>(), w: new Set<string>() };
    async function noteLeases(folder: keyof typeof seen): Promise<void> {
      const { kvs } = await stock.getAll().exec();
      for (const { key, lease } of kvs) if (key.includes(`/${folder}/`)) seen[folder].add(lease);
    }

    // More keys than share one lease, which two hosts take in turns.
    for (const locker of [one, other, one, other, one, other]) {
      await Promise.all(keysUpTo(120).map((key) => locker.withLock(key, () => undefined)));
      await noteLeases("f");
    }
    expect(seen.f.size).toBe(4);

    await one.acquire(keysUpTo(20));
    for (let i = 0; i < 8; i++) {
      let areWaiting = true;
      const waits = keysUpTo(20).map((key) => other.acquire(key, { waitMs: 300 }));
      void Promise.allSettled(waits).then(() => (areWaiting = false));
      // oxlint-disable-next-line no-unmodified-loop-condition -- the waits change it
      while (areWaiting) await noteLeases("w");
    }
    // On a slow host, the first may have expired.
    expect([1, 2]).toContain(seen.w.size);
  });
});
