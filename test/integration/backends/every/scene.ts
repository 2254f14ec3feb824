/** A namespace in service on a real server, and reads and writes that go to its store without a session. */
import { afterAll, beforeAll, expect, type TestAPI } from "vitest";
import type { LockRecord } from "../../../../src/core/protocol/lock-record.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import type { Intent, Read, Store as Adapter, Write, Writes } from "../../../../src/core/store/store.js";
import { lockWrite, writeOne } from "../../../../src/core/store/records.js";
import { batched } from "../../../../src/core/session/batches.js";
import { DEPLOYMENT, putInService, test as plainTest, type Kit } from "../../../support/kit.js";
import { freshPlace, start, type Running, type StoreOfKind } from "./store.js";

/** No lock expires during a test, however busy the machine is. */
export const TTL_MS = 120_000;
export const RETENTION_MS = 600_000;
export const TO_INSPECT: Intent = { mayLockForMs: undefined };

/** Most stores have other statements for a batch than for a single write. */
export const FORMS = [
  ["alone", 1],
  ["in a batch", 3],
] as const;

export type Seen = Read<unknown>;

export interface Scene {
  readonly kind: StoreOfKind;
  readonly server: Running;
  readonly place: string;
  readonly store: Adapter<unknown>;
  readonly session: BackendSession;
}

export type Test = TestAPI<Kit & { readonly scene: Scene }>;

/**
 * Starts a server for the current suite. Its tests share the server and may restart it, so they run one at a
 * time.
 */
export function testOnOwnServer(kind: StoreOfKind): Test {
  const place = freshPlace();
  let server: Running;
  beforeAll(async () => void (server = await start(kind)));
  afterAll(() => server?.stop());

  return plainTest.extend<{ readonly scene: Scene }>({
    scene: async ({ after, session: open }, use) => {
      const backend = kind.connect({ host: "127.0.0.1", port: server.port, dir: server.dir, place }, after);
      const [store, session] = [backend.open(DEPLOYMENT), open(backend)];
      after(() => store.close());
      await putInService(session);
      await use({ kind, server, place, store, session });
    },
  });
}

export function freshNames(count: number): readonly string[] {
  return Array.from({ length: count }, freshPlace);
}

export function lockedBy(owner: string, ttlMs = TTL_MS): (seen: Seen, i: number) => LockRecord {
  return ({ now, key }, i) => {
    // All fields differ, from each other and from those of the other keys, so that a mix-up shows.
    const fence = (key?.value.counter ?? 0n) + BigInt(10 * i + 1);
    const expiresAt = Math.ceil(now.atMostMs) + ttlMs;
    return { lock: { owner, fence, expiresAt }, counter: fence + 1n, retainUntil: expiresAt + RETENTION_MS };
  };
}

export function released(record: LockRecord): LockRecord {
  return { ...record, lock: undefined };
}

export function prolonged(record: LockRecord): LockRecord {
  return { ...record, retainUntil: record.retainUntil + RETENTION_MS };
}

export function recordIn({ key }: Seen): LockRecord {
  return key?.value ?? expect.fail("the key has no record");
}

export function readAll(
  store: Adapter<unknown>,
  keys: readonly string[],
  intent = TO_INSPECT,
): Promise<readonly Seen[]> {
  const together = batched(store, { backend: "under test", monotonicMs: () => performance.now() });
  return Promise.all(keys.map((key) => together.read(key, intent)));
}

/** Leaves out the times, which some stores only estimate. An undone write may leave an empty record. */
export async function contentsOf(
  store: Adapter<unknown>,
  keys: readonly string[],
): Promise<readonly object[]> {
  return (await readAll(store, keys)).map(({ key }) => {
    const { lock, counter = 0n } = key?.value ?? {};
    return { owner: lock?.owner, fence: lock?.fence, counter };
  });
}

export function swapsOf(
  keys: readonly string[],
  reads: readonly Seen[],
  next: (seen: Seen, i: number) => LockRecord,
): readonly Write<unknown>[] {
  return reads.map((seen, i) => lockWrite(keys[i] ?? "", next(seen, i), seen));
}

/** Like the session, this sends a write again by itself if its batch has skipped it. */
export async function swapAll(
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
export async function write(
  store: Adapter<unknown>,
  keys: readonly string[],
  next: (seen: Seen, i: number) => LockRecord,
): Promise<readonly LockRecord[]> {
  const swaps = swapsOf(keys, await readAll(store, keys), next);
  const size = store.batches?.maxKeys ?? Infinity;

  // A batch either creates all of its records, or none.
  for (const isNew of [true, false]) {
    const alike = swaps.filter(({ version }) => (version === undefined) === isNew);
    while (alike.length > 0) {
      const batch = alike.splice(0, size);
      const outcomes = await swapAll(store, batch, true);
      // ZooKeeper reports a conflict while it creates the folder for a new key.
      const unwritten = batch.filter((_, i) => outcomes[i] === "conflict");
      expect(await swapAll(store, unwritten, true)).not.toContain("conflict");
    }
  }
  return swaps.map(({ value }) => value);
}
