/**
 * What a write stores, and the conditions of purges and of the fast path. `every/conflicts.ts` has those of
 * compare-and-swap.
 *
 * `test/mutants/lists/adapters.ts` removes the conditions one at a time, and names the case that notices.
 */
import { describe, expect } from "vitest";
import { nightlyServers } from "../../../scripts/servers/recipes.mjs";
import type { LockRecord } from "../../../src/core/protocol/lock-record.js";
import type { Store as Adapter } from "../../../src/core/store/store.js";
import { readKey } from "../../../src/testing/conformance/one-record.js";
import { ALICE, BOB, DEPLOYMENT, eventually, proposal, putInService } from "../../support/kit.js";
import { describeWithServer } from "../../support/servers/needs.js";
import {
  contentsOf,
  FORMS,
  freshNames,
  lockedBy,
  prolonged,
  readAll,
  recordIn,
  RETENTION_MS,
  testOnOwnServer,
  TO_INSPECT,
  write,
  type Seen,
  type Test,
} from "./every/scene.js";
import { chosenStores, freshPlace, type StoreOfKind } from "./every/store.js";
import { itReportsConflicts } from "./every/conflicts.js";

const TOLERANCE_MS = 5_000;

function itChecksConditions(test: Test, kind: StoreOfKind): void {
  describe.for(FORMS)("%s,", ([, count]) => {
    itStoresRecords(test, () => freshNames(count));
    itChecksFastPath(test, () => freshNames(count));
  });
  itChecksPurges(test, kind);
}

function itStoresRecords(test: Test, names: () => readonly string[]): void {
  test("a swap stores every field, and changes no other key", async ({ scene: { store } }) => {
    const [keys, others] = [names(), names()];
    await write(store, others, lockedBy(BOB));
    const before = await contentsOf(store, others);

    for (const [owner, ttlMs] of [[ALICE, 2 * TOLERANCE_MS] as const, [BOB, 2 * RETENTION_MS] as const]) {
      const written = await write(store, keys, lockedBy(owner, ttlMs));
      for (const [i, read] of (await readAll(store, keys)).entries()) {
        const { lock, counter, retainUntil } = recordIn(read);
        const next = written[i] ?? expect.fail("nothing was written");
        expect([lock?.owner, lock?.fence, counter]).toEqual([owner, next.lock?.fence, next.counter]);
        // etcd has no clock, so its times count down.
        expect(lock?.expiresAt).toBeGreaterThan((next.lock?.expiresAt ?? 0) - TOLERANCE_MS);
        expect(lock?.expiresAt).toBeLessThan((next.lock?.expiresAt ?? 0) + TOLERANCE_MS);
        expect(retainUntil).toBeGreaterThan(next.retainUntil - TOLERANCE_MS);
      }
    }
    expect(await contentsOf(store, others)).toEqual(before);
  });

  test("a swap prolongs the retention of a counter that stays the same", async ({ scene: { store } }) => {
    const keys = names();
    const written = await write(store, keys, lockedBy(ALICE));
    await write(store, keys, (_, i) => prolonged(written[i] as LockRecord));

    for (const read of await readAll(store, keys)) {
      expect(recordIn(read).retainUntil - read.now.atMostMs).toBeGreaterThan(1.5 * RETENTION_MS);
    }
  });
}

/** The conformance suite has the rules that show through a session. */
function itChecksFastPath(test: Test, names: () => readonly string[]): void {
  test("the fast path votes only under the metadata record that it expects", async ({
    scene: { store, session },
    skip,
  }) => {
    const { fast } = store;
    if (fast === undefined) return skip("it has no fast path");
    const [free, locked] = [names(), names()];
    await write(store, locked, lockedBy(ALICE));
    const metadata = (await store.read([], TO_INSPECT)).metadata?.value ?? "";
    await session.quarantine();

    const request = {
      owner: ALICE,
      ttlMs: DEPLOYMENT.maxValidityMs,
      proposal: proposal(),
      token: proposal(),
      mayHeal: false,
    };
    const grants = await Promise.all(free.map((key) => fast.acquire({ key, ...request }, metadata)));
    const extensions = await Promise.all(locked.map((key) => fast.extend({ key, ...request }, metadata)));
    expect([...grants, ...extensions].filter((answer) => answer !== undefined)).toEqual([]);
  });

  test("a waiter that leaves doesn't free the lock", async ({ scene: { store }, skip }) => {
    skip(store.fast?.leave === undefined, "it has no wait queue");
    const keys = names();
    await write(store, keys, lockedBy(ALICE));

    await Promise.all(keys.map(async (key) => store.fast?.leave?.(key, store.wakeUps?.address("1") ?? "1")));
    expect(await contentsOf(store, keys)).toMatchObject(keys.map(() => ({ owner: ALICE })));
  });
}

function itChecksPurges(test: Test, kind: StoreOfKind): void {
  const expired = ({ now }: Seen): LockRecord => ({
    lock: undefined,
    counter: 1n,
    retainUntil: now.atLeastMs - RETENTION_MS,
  });
  /** Each call only looks into one of 256 folders. */
  const purgeAll = async (store: Adapter<unknown>, now: Seen["now"]): Promise<void> => {
    for (let i = 0; i < 256; i++) await store.purge?.(now);
  };

  // These two leave it to the server, which takes its time.
  test.skipIf(["mongodb", "etcd"].includes(kind.kind))(
    "a purge keeps locks, and counters within their retention",
    async ({ scene: { store } }) => {
      const old = freshPlace();
      // A sweep of the SQL stores may start at any key. These sort after `old`, so one that deletes it sees
      // them too.
      const [locked, retained] = [`${old}_locked`, `${old}_retained`];
      await write(store, [locked], (seen) => ({
        ...expired(seen),
        lock: lockedBy(ALICE, RETENTION_MS)(seen, 0).lock,
      }));
      await write(store, [retained], (seen) => ({
        ...expired(seen),
        retainUntil: seen.now.atMostMs + RETENTION_MS,
      }));
      await write(store, [old], expired);

      await eventually("the expired record is gone", async () => {
        // The SQL stores purge after a read, starting at its key.
        const { now, key } = await readKey(store, old, TO_INSPECT);
        await purgeAll(store, now);
        return key === undefined;
      });

      expect(await contentsOf(store, [locked, retained])).toMatchObject([{ owner: ALICE }, { counter: 1n }]);
    },
  );

  test("a purge keeps a record that is locked right after it was found expired", async ({
    scene,
    proxyTo,
    after,
    session,
    skip,
  }) => {
    skip(scene.store.purge === undefined, "it deletes old records by other means");
    const [proxy, place, key] = [await proxyTo(scene.server), freshPlace(), freshPlace()];
    const backendAt = ({ port }: { readonly port: number }) =>
      kind.connect({ host: "127.0.0.1", port, dir: scene.server.dir, place }, after);
    await putInService(session(backendAt(scene.server)));
    const [store, purger] = [backendAt(scene.server).open(DEPLOYMENT), backendAt(proxy).open(DEPLOYMENT)];
    after(() => Promise.all([store.close(), purger.close()]));
    await write(store, [key], expired);
    const { now } = await readKey(store, key, TO_INSPECT);

    // The purge looks at the clock once it has read the only record. Its delete is then held up until the key
    // is locked.
    let locking: Promise<unknown> | undefined;
    await purgeAll(purger, {
      atMostMs: now.atMostMs,
      get atLeastMs() {
        if (locking === undefined) proxy.cut("to-server");
        locking ??= write(store, [key], lockedBy(BOB)).finally(() => proxy.heal());
        return now.atLeastMs;
      },
    });
    await locking;

    expect(await contentsOf(store, [key])).toMatchObject([{ owner: BOB }]);
  });
}

// One of CI's servers for each kind. A volatile Redis has conditions that a durable one lacks.
const stores = await chosenStores();
for (const store of stores) {
  const ofKind = stores.filter(({ kind }) => kind === store.kind);
  const first = ofKind.find(({ server = "" }) => !nightlyServers.has(server));
  if (store !== first && store.variant !== "volatile") continue;

  const title = `${store.kind}: conditions${store.variant === undefined ? "" : `, ${store.variant}`}`;
  const define = (): void => {
    const test = testOnOwnServer(store);
    // For these stores, `core/conformance` does that.
    if (store.isCore !== true) itReportsConflicts(test, store);
    itChecksConditions(test, store);
  };
  if (store.server === undefined) describe(title, define);
  else await describeWithServer(store.server, title, define);
}
