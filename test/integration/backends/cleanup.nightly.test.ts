/**
 * An application that uses each key once leaves many records behind. They must neither pile up nor slow down
 * `list`.
 */
import { expect, vi } from "vitest";
import type { Backend, ListPage } from "../../../src/core/store/backend.js";
import type { Store } from "../../../src/core/store/store.js";
import { readKey, swapKey } from "../../../src/testing/conformance/one-record.js";
import {
  ALICE,
  DEPLOYMENT,
  eventually,
  grant,
  proposal,
  putInService,
  test as baseTest,
} from "../../support/kit.js";
import { allStores, describeStore, start } from "./every/store.js";

const INTENT = { mayLockForMs: undefined };
const RECORDS = 3_000;
const AT_ONCE = 25;
const HOUR_MS = 3_600_000;

const SQL = ["postgres", "mysql", "sqlite"];
/** The other stores expire records by themselves. */
const SWEPT = [...SQL, "consul", "zookeeper"];
/**
 * Redis and etcd keep locks apart from counters. Consul and ZooKeeper can't filter, and SQLite has no
 * connection.
 */
const FILTERING = ["postgres", "mysql", "mongodb"];

for (const described of await allStores()) {
  const { kind } = described;
  if (![...SWEPT, ...FILTERING].includes(kind)) continue;

  const test = baseTest.extend<{ served: { backend: Backend; bytesReceived: () => number } }>({
    async served({ after, proxyTo }, use) {
      const server = await start(described);
      after(() => server.stop());
      const proxy = await proxyTo(server);
      const address = { host: "127.0.0.1", port: proxy.port, dir: server.dir, place: "cleanup" };
      await use({ backend: described.connect(address, after), bytesReceived: () => proxy.replyBytes });
    },
  });

  await describeStore(described, "deployment", () => {
    // Consul and ZooKeeper purge one of 256 folders at a time, so it takes 64,000 keys to get around once.
    test.runIf(SQL.includes(kind))(
      "purges an expired counter for each new one, at 1,000 keys a second",
      async ({ served: { backend }, session, after }) => {
        // The adapter's clock advances only with the traffic, so the result doesn't depend on the machine's
        // speed.
        let nowMs = performance.now();
        const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs);
        after(() => clock.mockRestore());

        const [filler, store] = [backend.open(DEPLOYMENT), backend.open(DEPLOYMENT)];
        after(() => filler.close());
        const traffic = session({ ...backend, open: () => store });
        await putInService(traffic);
        await forEachKey("expired", 1.5 * RECORDS, (key) => writeCounter(filler, key, -HOUR_MS));

        await forEachKey("new", RECORDS, async (key) => {
          nowMs++;
          await grant(traffic, key);
          await traffic.release(key, ALICE);
        });
        clock.mockRestore();

        async function countMissing(prefix: string, count: number): Promise<number> {
          const intent = { ...INTENT, readOnly: true } as const;
          const found = await forEachKey(
            prefix,
            count,
            async (key) => (await readKey(filler, key, intent)).key,
          );
          return found.filter((record) => record === undefined).length;
        }
        // These reads start no purge, but the last one may still be running.
        await eventually(
          "enough are purged",
          async () => (await countMissing("expired", 1.5 * RECORDS)) >= RECORDS,
        );
        expect(await countMissing("new", RECORDS)).toBe(0);
      },
    );

    test("lists locks among released records, which stay on the server if it can filter", async ({
      served: { backend, bytesReceived },
      session,
    }) => {
      const store = backend.open(DEPLOYMENT);
      const opened = session({ ...backend, open: () => store }, { maxValidityMs: HOUR_MS });
      await putInService(opened);
      await forEachKey("order", RECORDS, (key) => writeCounter(store, key, HOUR_MS));
      // With a page size of 2, some of these are at the edge of a scan, and some overflow a page.
      const held = [19, 20, 21, 100, 101, 102, 103, 104, RECORDS - 1].map((n) => keyAt("order", n));
      for (const key of held) await grant(opened, key, { ttlMs: HOUR_MS });
      const list = (pageSize: number) => allPages((cursor) => store.list({ prefix: "", cursor, pageSize }));

      const before = bytesReceived();
      expect(await list(500)).toEqual(held);
      // A key alone has 11 bytes.
      if (FILTERING.includes(kind)) expect((bytesReceived() - before) / RECORDS).toBeLessThan(5);
      expect(await list(2)).toEqual(held);
    });
  });
}

function keyAt(prefix: string, n: number): string {
  return `${prefix}-${String(n).padStart(5, "0")}`;
}

async function forEachKey<T>(prefix: string, count: number, work: (key: string) => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  for (let n = 0; n < count; n += AT_ONCE) {
    results.push(
      ...(await Promise.all(Array.from({ length: AT_ONCE }, (_, i) => work(keyAt(prefix, n + i))))),
    );
  }
  return results;
}

/** Leaves the record of a released lock. */
function writeCounter(store: Store<unknown>, key: string, retentionMs: number): Promise<void> {
  return written(async () => {
    const seen = await readKey(store, key, INTENT);
    const record = { lock: undefined, counter: proposal(), retainUntil: seen.now.atMostMs + retentionMs };
    return swapKey(store, key, record, { seen, underMetadata: false });
  });
}

/** ZooKeeper's first write only creates the folder. */
async function written(swap: () => Promise<unknown>): Promise<void> {
  if ((await swap()) === "conflict") expect(await swap()).not.toBe("conflict");
}

async function allPages(read: (cursor: string | undefined) => Promise<ListPage>): Promise<readonly string[]> {
  const keys: string[] = [];
  let page: ListPage | undefined;
  do {
    page = await read(page?.next);
    keys.push(...page.keys);
  } while (page.next !== undefined);
  return keys.toSorted();
}
