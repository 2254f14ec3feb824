/**
 * The conditions of every write. Each case reads, lets exactly one thing change, and then sends a write that is based on
 * that read. The session usually hides a missing condition, because it finds the change in its own read.
 *
 * `../../planted/condition-bugs.ts` removes the conditions one at a time, and names the case that notices.
 */
import { describe, expect, type TestAPI } from "vitest";
import type { LockRecord } from "../../../src/core/protocol/lock-record.js";
import type { BackendSession } from "../../../src/core/store/backend.js";
import type { LockWrite, Read, Store as Adapter, Write, Writes } from "../../../src/core/store/store.js";
import { jobWrite, lockWrite, writeOne } from "../../../src/core/store/records.js";
import { batched } from "../../../src/core/store/batches.js";
import { readJob, readKey, swapJob, swapKey } from "../../../src/testing/conformance/one-record.js";
import {
  ALICE,
  BOB,
  DEPLOYMENT,
  eventually,
  proposal,
  putInService,
  test as plainTest,
  type Kit,
} from "../../tools/kit.js";
import { freshPlace, type Running, type StoreOfKind } from "./store.js";

const TTL_MS = 10_000;
const RETENTION_MS = 600_000;
const TO_INSPECT = { mayLockForMs: undefined };

/** Most stores have other statements for a batch than for a single write. */
const FORMS = { alone: 1, "in a batch": 4 };

type Seen = Read<unknown>;
type Change = (record: LockRecord) => LockRecord;

/** A namespace in service. */
interface Scene {
  readonly place: string;
  readonly store: Adapter<unknown>;
  readonly session: BackendSession;
}

type Test = TestAPI<Kit & { readonly scene: Scene }>;

/** `server` is shared by all cases, so they run one at a time. */
export function itChecksConditions(kind: StoreOfKind, server: () => Running): void {
  const place = freshPlace();
  const test: Test = plainTest.extend<{ readonly scene: Scene }>({
    scene: async ({ after, session: open }, use) => {
      const { port, dir } = server();
      const backend = kind.connect({ host: "127.0.0.1", port, dir, place }, after);
      const [store, session] = [backend.open(DEPLOYMENT), open(backend)];
      after(() => store.close());
      await putInService(session);
      await use({ place, store, session });
    },
  });

  /** Loses everything, and puts the namespace back into service. */
  async function loseData({ session, store }: Scene, mustRestart = false): Promise<void> {
    if (kind.wipe === undefined || mustRestart) await server().restart("lost");
    else await kind.wipe(server(), place);
    await eventually("in service", () => putInService(session));
    await eventually("connected", () => store.read("lock", [], TO_INSPECT));
  }

  describe.for(Object.entries(FORMS))("%s,", ([, count]) => {
    const names = (): readonly string[] => Array.from({ length: count }, freshPlace);
    itChecksRecords(test, { kind, server, names, loseData });
    itChecksJobs(test, { kind, server, names, loseData });
    itChecksFastPath(test, names);
  });
  itChecksPurges(test, kind, server);

  test("the metadata record is only replaced as it was read", async ({ scene: { store, session } }) => {
    const { metadata: old, origin } = await store.read("lock", [], TO_INSPECT);
    await session.updateMembership({ ballot: BigInt(Date.now()) });
    const { metadata: newer } = await store.read("lock", [], TO_INSPECT);

    for (const version of [old?.version, undefined]) {
      expect(await store.swapMetadata(old?.value ?? "", version, origin)).toBe("conflict");
    }
    expect((await store.read("lock", [], TO_INSPECT)).metadata?.value).toBe(newer?.value);
  });

  test("no version from before a data loss matches, although the same writes are repeated", async ({
    scene,
  }) => {
    const { store } = scene;
    const [key, job] = [freshPlace(), freshPlace()];
    const replay = async (owner: string): Promise<readonly [Seen, Seen]> => {
      // Only a restart makes etcd reuse its revisions.
      await loseData(scene, kind.kind === "etcd");
      await write(store, [key], lockedBy(owner));
      await writeJobs(store, [job], owner);
      return [await readKey(store, key, TO_INSPECT), await readJob(store, job, TO_INSPECT)];
    };
    const [seen, seenJob] = await replay(ALICE);
    await replay(BOB);

    const condition = { seen, underMetadata: false };
    expect({
      release: await swapKey(store, key, released(recordIn(seen)), condition),
      job: await swapJob(store, job, "stale", seenJob),
      metadata: await store.swapMetadata(seen.metadata?.value ?? "", seen.metadata?.version, seen.origin),
    }).toEqual({ release: "conflict", job: "conflict", metadata: "conflict" });
  });
}

interface Setting {
  readonly kind: StoreOfKind;
  readonly server: () => Running;
  /** New names, as many as one request should carry. */
  readonly names: () => readonly string[];
  readonly loseData: (scene: Scene) => Promise<void>;
}

/** What another client may change in a record that has a lock. */
const CHANGES: Readonly<Record<string, Change>> = {
  owner: (record) => ({ ...record, lock: record.lock && { ...record.lock, owner: BOB } }),
  counter: (record) => ({ ...record, counter: record.counter + 5n }),
  lock: released,
  fence: (record) => ({ ...record, lock: record.lock && { ...record.lock, fence: record.lock.fence + 1n } }),
  retention: prolonged,
};

function itChecksRecords(test: Test, { kind, server, names, loseData }: Setting): void {
  test("a swap stores every field, and changes no other key", async ({ scene: { store } }) => {
    const [keys, others] = [names(), names()];
    await write(store, others, lockedBy(BOB));
    const before = await contentsOf(store, others);

    for (const [owner, ttlMs] of [[ALICE, TTL_MS] as const, [BOB, 2 * RETENTION_MS] as const]) {
      const written = await write(store, keys, lockedBy(owner, ttlMs));
      for (const [i, read] of (await readAll(store, keys)).entries()) {
        const { lock, counter, retainUntil } = recordIn(read);
        const next = written[i] ?? expect.fail("nothing was written");
        expect([lock?.owner, lock?.fence, counter]).toEqual([owner, next.lock?.fence, next.counter]);
        // etcd has no clock, so its times count down.
        expect(lock?.expiresAt).toBeGreaterThan((next.lock?.expiresAt ?? 0) - TTL_MS / 2);
        expect(lock?.expiresAt).toBeLessThan((next.lock?.expiresAt ?? 0) + TTL_MS / 2);
        expect(retainUntil).toBeGreaterThan(next.retainUntil - TTL_MS / 2);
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

  test("a swap conflicts if the record has been created", async ({ scene: { store } }) => {
    for (const underMetadata of [true, false]) {
      const keys = names();
      const reads = await readAll(store, keys);
      await write(store, keys, lockedBy(BOB));
      await expectConflicts(store, keys, reads, underMetadata);
    }
  });

  test.for(Object.entries(CHANGES))(
    "a swap conflicts if only the %s has changed",
    async ([what, change], { scene: { store }, skip }) => {
      skip(
        kind.kind === "redis" && /fence|retention/.test(what),
        "it only compares the owner and the counter",
      );
      for (const underMetadata of [true, false]) {
        const keys = names();
        const written = await write(store, keys, lockedBy(ALICE));
        const reads = await readAll(store, keys);
        await write(store, keys, (_, i) => change(written[i] as LockRecord));
        await expectConflicts(store, keys, reads, underMetadata);
      }
    },
  );

  test("a late extension doesn't undo a longer one", async ({ scene: { store } }) => {
    const keys = names();
    const written = await write(store, keys, lockedBy(ALICE));
    const extendedBy = (ms: number) => (_: Seen, i: number) => {
      const { lock, ...rest } = written[i] as LockRecord;
      return { ...rest, lock: lock && { ...lock, expiresAt: lock.expiresAt + ms } };
    };
    const reads = await readAll(store, keys);
    await write(store, keys, extendedBy(10 * TTL_MS));

    await swapAll(store, swapsOf(keys, reads, extendedBy(TTL_MS)), true);
    for (const read of await readAll(store, keys)) {
      expect((recordIn(read).lock?.expiresAt ?? 0) - read.now.atMostMs).toBeGreaterThan(5 * TTL_MS);
    }
  });

  for (const state of ["new", "locked"] as const) {
    const prepare = async (
      store: Adapter<unknown>,
    ): Promise<readonly [readonly string[], readonly Seen[]]> => {
      const keys = names();
      if (state === "locked") await write(store, keys, lockedBy(BOB));
      return [keys, await readAll(store, keys)];
    };

    test(`a swap of a ${state} key conflicts after a quarantine`, async ({ scene: { store, session } }) => {
      const [keys, reads] = await prepare(store);
      await session.quarantine();
      await expectConflicts(store, keys, reads, true);
    });

    test(`a swap of a ${state} key conflicts after a data loss`, async ({ scene }) => {
      const [keys, reads] = await prepare(scene.store);
      await loseData(scene);
      // A release doesn't depend on the metadata record, but must not bring its own record back.
      await expectConflicts(scene.store, keys, reads, state === "new");
    });

    test(`a swap of a ${state} key conflicts after a quarantine, beside one that conflicts anyway`, async ({
      scene: { store, session },
    }) => {
      const [keys, reads] = await prepare(store);
      await write(store, keys.slice(0, 1), lockedBy(BOB));
      await session.quarantine();
      await expectConflicts(store, keys, reads, true);
    });

    test.runIf(kind.comparesOrigin)(
      `a swap of a ${state} key conflicts on another server`,
      async ({ scene }) => {
        const [keys, reads] = await prepare(scene.store);
        await expectConflicts(scene.store, keys, reads.map(fromAnotherServer), true);
      },
    );
  }

  test.runIf(kind.evict)("a swap conflicts if a rival's lock has been evicted", async ({ scene }) => {
    const { store, place } = scene;
    const keys = names();
    const reads = await readAll(store, keys);
    await write(store, keys, lockedBy(BOB));
    for (const key of keys) await kind.evict?.(server(), place, key);

    expect((await store.read("lock", [], TO_INSPECT)).metadata).toEqual(reads[0]?.metadata);
    await expectConflicts(store, keys, reads, true);
  });
}

/** The conformance suite has the rules that show through a session. */
function itChecksFastPath(test: Test, names: Setting["names"]): void {
  test("the fast path votes only under the metadata record that it expects", async ({
    scene: { store, session },
    skip,
  }) => {
    const { fast } = store;
    if (fast === undefined) return skip("it has no fast path");
    const [free, locked] = [names(), names()];
    await write(store, locked, lockedBy(ALICE));
    const metadata = (await store.read("lock", [], TO_INSPECT)).metadata?.value ?? "";
    await session.quarantine();

    const request = { owner: ALICE, ttlMs: TTL_MS, proposal: proposal(), token: proposal(), mayHeal: false };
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

function itChecksJobs(test: Test, { kind, names, loseData }: Setting): void {
  test.for(["created", "replaced"])(
    "a job swap conflicts if the record has been %s",
    async (how, { scene }) => {
      const jobs = names();
      if (how === "replaced") await writeJobs(scene.store, jobs, "first");
      const reads = await readJobs(scene.store, jobs);
      await writeJobs(scene.store, jobs, "rival");
      await expectJobConflicts(scene.store, jobs, reads);
    },
  );

  test("a job swap conflicts after a data loss", async ({ scene }) => {
    const jobs = names();
    await writeJobs(scene.store, jobs, "first");
    const reads = await readJobs(scene.store, jobs);
    await loseData(scene);
    await expectJobConflicts(scene.store, jobs, reads);
  });

  test.runIf(kind.comparesOrigin === "for jobs too")(
    "a job swap conflicts on another server",
    async ({ scene }) => {
      const jobs = names();
      await expectJobConflicts(scene.store, jobs, (await readJobs(scene.store, jobs)).map(fromAnotherServer));
    },
  );
}

function itChecksPurges(test: Test, kind: StoreOfKind, server: () => Running): void {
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
    "a purge keeps locks, job records, and counters within their retention",
    async ({ scene: { store } }) => {
      const [old, job] = [freshPlace(), freshPlace()];
      // A sweep of the SQL stores may start at any key. These sort after `old`, so one that deletes it sees them too.
      const [locked, retained] = [`${old}_locked`, `${old}_retained`];
      await write(store, [locked], (seen) => ({
        ...expired(seen),
        lock: lockedBy(ALICE, RETENTION_MS)(seen, 0).lock,
      }));
      await write(store, [retained], (seen) => ({
        ...expired(seen),
        retainUntil: seen.now.atMostMs + RETENTION_MS,
      }));
      await writeJobs(store, [job], "kept");
      await write(store, [old], expired);

      await eventually("the expired record is gone", async () => {
        // The SQL stores purge after a read, starting at its key.
        const { now, key } = await readKey(store, old, TO_INSPECT);
        await purgeAll(store, now);
        return key === undefined;
      });

      expect(await contentsOf(store, [locked, retained])).toMatchObject([{ owner: ALICE }, { counter: 1n }]);
      expect((await readJob(store, job, TO_INSPECT)).job?.value).toBe("kept");
    },
  );

  test("a job record is deleted after its retention, unless a later write has lifted that", async ({
    scene: { store },
  }) => {
    const [lifted, old] = [freshPlace(), freshPlace()];
    await writeJobs(store, [freshPlace()], "first");
    for (const job of [lifted, old]) {
      const seen = await readJob(store, job, TO_INSPECT);
      expect(await swapJob(store, job, "expiring", seen, seen.now.atMostMs + 1_000)).not.toBe("conflict");
      if (job === lifted) await writeJobs(store, [job], "kept");
    }

    // The SQL stores pause for a long time after a sweep, so the first one must not come too early.
    const expiredAtMs = performance.now() + 1_010;
    await eventually("the expired record is gone", async () => {
      if (performance.now() < expiredAtMs) return false;
      const { now, job } = await readJob(store, old, TO_INSPECT);
      // Most stores only clean up while they are in use.
      await readKey(store, old, TO_INSPECT);
      await writeJobs(store, [freshPlace()], "new");
      await purgeAll(store, now);
      return job === undefined;
    });
    expect((await readJob(store, lifted, TO_INSPECT)).job?.value).toBe("kept");
  });

  test("a purge keeps a record that is locked right after it was found expired", async ({
    scene,
    proxyTo,
    after,
    session,
    skip,
  }) => {
    skip(scene.store.purge === undefined, "it deletes old records by other means");
    const [proxy, place, key] = [await proxyTo(server()), freshPlace(), freshPlace()];
    const backendAt = ({ port }: { readonly port: number }) =>
      kind.connect({ host: "127.0.0.1", port, dir: server().dir, place }, after);
    await putInService(session(backendAt(server())));
    const [store, purger] = [backendAt(server()).open(DEPLOYMENT), backendAt(proxy).open(DEPLOYMENT)];
    after(() => Promise.all([store.close(), purger.close()]));
    await write(store, [key], expired);
    const { now } = await readKey(store, key, TO_INSPECT);

    // The purge looks at the clock once it has read the only record. Its delete is then held up until the key is locked.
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

// Records

function lockedBy(owner: string, ttlMs = TTL_MS): (seen: Seen, i: number) => LockRecord {
  return ({ now, key }, i) => {
    // All fields differ, from each other and from those of the other keys, so that a mix-up shows.
    const fence = (key?.value.counter ?? 0n) + BigInt(10 * i + 1);
    const expiresAt = Math.ceil(now.atMostMs) + ttlMs;
    return { lock: { owner, fence, expiresAt }, counter: fence + 1n, retainUntil: expiresAt + RETENTION_MS };
  };
}

function released(record: LockRecord): LockRecord {
  return { ...record, lock: undefined };
}

function prolonged(record: LockRecord): LockRecord {
  return { ...record, retainUntil: record.retainUntil + RETENTION_MS };
}

function recordIn({ key }: Seen): LockRecord {
  return key?.value ?? expect.fail("the key has no record");
}

function fromAnotherServer(seen: Seen): Seen {
  return { ...seen, origin: "another.server" };
}

function readAll(store: Adapter<unknown>, keys: readonly string[]): Promise<readonly Seen[]> {
  const together = batched(store, { backend: "under test", monotonicMs: () => performance.now() });
  return Promise.all(keys.map((key) => together.read("lock", key, TO_INSPECT)));
}

/** Leaves out the times, which some stores only estimate. An undone write may leave an empty record. */
async function contentsOf(store: Adapter<unknown>, keys: readonly string[]): Promise<readonly object[]> {
  return (await readAll(store, keys)).map(({ key }) => {
    const { lock, counter = 0n } = key?.value ?? {};
    return { owner: lock?.owner, fence: lock?.fence, counter };
  });
}

function swapsOf(
  keys: readonly string[],
  reads: readonly Seen[],
  next: (seen: Seen, i: number) => LockRecord,
): readonly LockWrite<unknown>[] {
  return reads.map((seen, i) => lockWrite(keys[i] ?? "", next(seen, i), seen));
}

/** Like the session, this sends a write again by itself if its batch has skipped it. */
async function swapAll(
  store: Adapter<unknown>,
  writes: readonly Write<unknown>[],
  underMetadata: boolean,
): Promise<readonly unknown[]> {
  const all = writes as Writes<unknown>;
  const isBatch = writes.length > 1 && store.batches !== undefined && store.batches.combinesWrites !== true;
  const outcomes = isBatch ? await store.write(all, { seen: all[0].seen, underMetadata }) : [];
  return Promise.all(
    writes.map(async (each, i) => {
      const outcome = outcomes[i] ?? "skipped";
      return outcome === "skipped" ? writeOne(store, each, { seen: each.seen, underMetadata }) : outcome;
    }),
  );
}

/** Resolves to the records that it has written. */
async function write(
  store: Adapter<unknown>,
  keys: readonly string[],
  next: (seen: Seen, i: number) => LockRecord,
): Promise<readonly LockRecord[]> {
  // ZooKeeper reports a conflict while it creates the folder for a new key.
  for (let tries = 0; tries < 2; tries++) {
    const swaps = swapsOf(keys, await readAll(store, keys), next);
    if (!(await swapAll(store, swaps, true)).includes("conflict")) return swaps.map((swap) => swap.value);
  }
  return expect.fail("a swap conflicts although nothing has changed");
}

async function expectConflicts(
  store: Adapter<unknown>,
  keys: readonly string[],
  reads: readonly Seen[],
  underMetadata: boolean,
): Promise<void> {
  const before = await contentsOf(store, keys);
  const swaps = swapsOf(keys, reads, lockedBy(ALICE, 2 * TTL_MS));
  expect(await swapAll(store, swaps, underMetadata)).toEqual(keys.map(() => "conflict"));
  expect(await contentsOf(store, keys)).toEqual(before);
}

// Job records

function readJobs(store: Adapter<unknown>, jobs: readonly string[]): Promise<readonly Seen[]> {
  return Promise.all(jobs.map((job) => readJob(store, job, TO_INSPECT)));
}

async function swapJobs(
  store: Adapter<unknown>,
  jobs: readonly string[],
  reads: readonly Seen[],
  text: string,
): Promise<readonly unknown[]> {
  const writes = reads.map((seen, i) => jobWrite(jobs[i] ?? "", text, seen));
  return swapAll(store, writes, false);
}

async function writeJobs(store: Adapter<unknown>, jobs: readonly string[], text: string): Promise<void> {
  const tryOnce = async () => swapJobs(store, jobs, await readJobs(store, jobs), text);
  // ZooKeeper reports a conflict while it creates the folder for job records.
  if ((await tryOnce()).includes("conflict")) expect(await tryOnce()).not.toContain("conflict");
}

async function expectJobConflicts(
  store: Adapter<unknown>,
  jobs: readonly string[],
  reads: readonly Seen[],
): Promise<void> {
  const textsNow = async () => (await readJobs(store, jobs)).map(({ job }) => job?.value);
  const before = await textsNow();
  expect(await swapJobs(store, jobs, reads, "stale")).toEqual(jobs.map(() => "conflict"));
  expect(await textsNow()).toEqual(before);
}
