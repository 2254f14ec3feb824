/**
 * Compare-and-swap, on every store. Each case reads, lets exactly one thing change, and then sends writes
 * that are based on that read. They must conflict, and change nothing. The session usually hides a missing
 * condition, because it finds the change in its own read.
 *
 * An adapter may build its conditions differently for each kind of write and each state of the key, so every
 * change meets all of them. `test/mutants/lists/adapters.ts` removes the conditions one at a time, and names
 * the case that notices.
 */
import { describe, expect } from "vitest";
import { EMPTY_RECORD, type LockRecord } from "../../../../src/core/protocol/lock-record.js";
import { formatMetadata, parseMetadata } from "../../../../src/core/protocol/metadata-format.js";
import type { Intent } from "../../../../src/core/store/store.js";
import { readKey, swapKey } from "../../../../src/testing/conformance/one-record.js";
import { ALICE, BOB, DEPLOYMENT, eventually, putInService } from "../../../support/kit.js";
import {
  contentsOf,
  FORMS,
  freshNames,
  lockedBy,
  prolonged,
  readAll,
  recordIn,
  released,
  RETENTION_MS,
  swapAll,
  swapsOf,
  TO_INSPECT,
  TTL_MS,
  write,
  type Scene,
  type Seen,
  type Test,
} from "./scene.js";
import { freshPlace, type Part, type StoreOfKind } from "./store.js";

/** A released key has a counter but no lock. A locked one is Alice's. */
type KeyState = "new" | "released" | "locked";
const OLD: readonly KeyState[] = ["released", "locked"];
const ANY: readonly KeyState[] = ["new", ...OLD];

type Next = (seen: Seen, i: number) => LockRecord;

interface Operation {
  readonly states: readonly KeyState[];
  readonly underMetadata: boolean;
  readonly intent: Intent;
  readonly next: Next;
}

const LEASE_MS = DEPLOYMENT.maxValidityMs;
const CAROL = "ca401000000000000000000000000003";

const OPERATIONS: Readonly<Record<string, Operation>> = {
  acquire: {
    states: ANY,
    underMetadata: true,
    intent: { mayLockForMs: LEASE_MS, acquire: { ticket: undefined } },
    next: lockedBy(CAROL, LEASE_MS),
  },
  extension: {
    states: ["locked"],
    underMetadata: true,
    intent: { mayLockForMs: 2 * TTL_MS },
    next: edited(extendedBy(TTL_MS)),
  },
  raise: { states: ANY, underMetadata: true, intent: TO_INSPECT, next: edited(raisedBy(1_000n)) },
  "raise that ignores the metadata record": {
    states: ANY,
    underMetadata: false,
    intent: TO_INSPECT,
    next: edited(raisedBy(1_000n)),
  },
  release: { states: ["locked"], underMetadata: false, intent: TO_INSPECT, next: edited(released) },
};

/** `written` has the records of the old keys. */
type Make = (
  scene: Scene,
  keys: readonly string[],
  written?: ReadonlyMap<string, LockRecord>,
) => Promise<unknown>;

interface Change {
  /**
   * A change of a record stops every write of that key. Any other only stops the writes that are
   * `underMetadata`.
   */
  readonly of: "record" | "server";
  readonly states: readonly KeyState[];
  /** Default: every store. */
  readonly appliesTo?: (kind: StoreOfKind) => boolean;
  readonly make?: Make;
  /** For a change that no test can cause. It alters the read instead. */
  readonly pretend?: (seen: Seen) => Seen;
}

/** Redis only compares the owner and the counter. Only its owner changes the rest of a lock. */
const comparesEveryField = ({ kind }: StoreOfKind): boolean => kind !== "redis";

const CHANGES: Readonly<Record<string, Change>> = {
  "a rival has locked the key": { of: "record", states: ANY, make: writing(lockedBy(BOB)) },
  "only the counter has changed": { of: "record", states: ANY, make: editing(raisedBy(5n)) },
  "only the owner has changed": { of: "record", states: ["locked"], make: editingLock({ owner: BOB }) },
  "only the fence has changed": {
    of: "record",
    states: ["locked"],
    appliesTo: comparesEveryField,
    make: editingLock({ fence: 0n }),
  },
  "only the retention has changed": {
    of: "record",
    states: OLD,
    appliesTo: comparesEveryField,
    make: editing(prolonged),
  },
  "the lock has been released": { of: "record", states: ["locked"], make: editing(released) },
  "a lock has been recreated under the same counter": {
    of: "record",
    states: ["released"],
    make: writing((seen, i) => ({ ...lockedBy(BOB)(seen, i), counter: recordIn(seen).counter })),
  },

  // Every write of ours changes the revision of etcd's counter. Only these show whether the lock is compared
  // too.
  "the server has deleted the lock": { of: "record", states: ["locked"], ...deleting("lock") },
  "the server has deleted the counter": { of: "record", states: OLD, ...deleting("counter") },
  "a rival has locked the key, and lost its counter": {
    of: "record",
    states: ["new"],
    appliesTo: ({ deletes }) => deletes?.lock !== undefined,
    async make(scene, keys) {
      await write(scene.store, keys, lockedBy(BOB));
      await deleting("counter").make(scene, keys);
    },
  },
  "a rival's lock has been evicted": {
    of: "server",
    states: ["new"],
    appliesTo: ({ evict }) => evict !== undefined,
    async make({ kind, server, place, store }, keys) {
      const metadata = await metadataIn({ store });
      await write(store, keys, lockedBy(BOB));
      for (const key of keys) await kind.evict?.(server, place, key);
      expect(await metadataIn({ store })).toEqual(metadata);
    },
  },

  "a quarantine has begun": { of: "server", states: ANY, make: ({ session }) => session.quarantine() },
  "a quarantine has begun, and another write of the batch conflicts anyway": {
    of: "server",
    states: ANY,
    async make({ store, session }, keys) {
      await write(
        store,
        keys.filter((_, i) => i % 2 === 0),
        lockedBy(BOB),
      );
      await session.quarantine();
    },
  },
  "a quarantine has begun within the same incarnation": {
    of: "server",
    states: ANY,
    make: quarantineInPlace,
  },
  "the metadata record has been deleted": { of: "server", states: ANY, ...deleting("metadata") },
  "the server has lost its data": { of: "server", states: ANY, make: (scene) => loseData(scene) },
  // A release doesn't depend on the metadata record, but must not bring its own record back.
  "the record has been lost with all other data": {
    of: "record",
    states: OLD,
    make: (scene) => loseData(scene),
  },
  "the server has restarted with its data": {
    of: "server",
    states: ANY,
    appliesTo: ({ distrustsRestarts }) => distrustsRestarts === true,
    async make(scene) {
      await scene.server.restart("kept");
      await eventually("connected", () => scene.store.read([], TO_INSPECT));
    },
  },
  "another server has answered the read": {
    of: "server",
    states: ANY,
    appliesTo: ({ comparesOrigin }) => comparesOrigin === true,
    pretend: fromAnotherServer,
  },
};

export function itReportsConflicts(test: Test, kind: StoreOfKind): void {
  for (const [what, change] of Object.entries(CHANGES)) {
    if (change.appliesTo?.(kind) === false) continue;
    test(`a swap conflicts if ${what}`, ({ scene }) => expectConflicts(scene, change));
  }

  describe.for(FORMS)("%s,", ([, count]) => {
    itChecksExpiries(test, () => freshNames(count));
  });
  itChecksMetadata(test, kind);
}

/** The writes of one request. */
interface Trial {
  readonly title: string;
  readonly state: KeyState;
  readonly operation: Operation;
  /** The keys that the change affects. */
  readonly keys: readonly string[];
  /** An unchanged key at the start of a batch, whose success must not count for the others. */
  readonly bystanders: readonly string[];
}

function trialsOf({ of, states }: Change): readonly Trial[] {
  const trials: Trial[] = [];
  for (const [name, operation] of Object.entries(OPERATIONS)) {
    if (of === "server" && !operation.underMetadata) continue;
    for (const state of states.filter((each) => operation.states.includes(each))) {
      for (const [form, count] of FORMS) {
        const bystanders = freshNames(of === "record" && count > 1 ? 1 : 0);
        const keys = freshNames(count - bystanders.length);
        trials.push({ title: `${name}, ${state} key, ${form}`, state, operation, keys, bystanders });
      }
    }
  }
  return trials;
}

/** The trials share one change, since that may take a restart. */
async function expectConflicts(scene: Scene, change: Change): Promise<void> {
  const { store } = scene;
  const trials = trialsOf(change);
  const namesIn = ({ keys, bystanders }: Trial): readonly string[] => [...bystanders, ...keys];
  const written = new Map<string, LockRecord>();
  for (const state of OLD) {
    const keys = trials.filter((each) => each.state === state).flatMap(namesIn);
    const records = await write(store, keys, (seen, i) => {
      const record = lockedBy(ALICE)(seen, i);
      return state === "locked" ? record : released(record);
    });
    for (const [i, record] of records.entries()) written.set(keys[i] ?? "", record);
  }

  const reads = await Promise.all(trials.map((each) => readAll(store, namesIn(each), each.operation.intent)));
  const changed = trials.flatMap(({ keys }) => keys);
  await change.make?.(scene, changed, written);
  const before = await contentsOf(store, changed);

  // One trial at a time, or a store that batches its writes would never get one alone.
  for (const [i, trial] of trials.entries()) {
    const stale = reads[i]?.map((seen) => change.pretend?.(seen) ?? seen) ?? [];
    const { next, underMetadata } = trial.operation;
    const outcomes = await swapAll(store, swapsOf(namesIn(trial), stale, next), underMetadata);
    expect(outcomes.slice(trial.bystanders.length), trial.title).toEqual(trial.keys.map(() => "conflict"));
  }
  expect(await contentsOf(store, changed)).toEqual(before);
}

/** Redis can't see that a lock has been extended, so it reports no conflict. */
function itChecksExpiries(test: Test, names: () => readonly string[]): void {
  test("a late extension doesn't undo a longer one", async ({ scene: { store } }) => {
    const keys = names();
    await write(store, keys, lockedBy(ALICE));
    const reads = await readAll(store, keys);
    await write(store, keys, edited(extendedBy(10 * TTL_MS)));

    await swapAll(store, swapsOf(keys, reads, edited(extendedBy(TTL_MS))), true);
    for (const read of await readAll(store, keys)) {
      expect((recordIn(read).lock?.expiresAt ?? 0) - read.now.atMostMs).toBeGreaterThan(5 * TTL_MS);
    }
  });
}

function itChecksMetadata(test: Test, kind: StoreOfKind): void {
  test("the metadata record is only replaced as it was read", async ({ scene: { store, session } }) => {
    const { metadata: old, origin } = await store.read([], TO_INSPECT);
    await session.quarantine();
    await putInService(session);
    const { metadata: newer } = await store.read([], TO_INSPECT);

    for (const version of [old?.version, undefined]) {
      expect(await store.swapMetadata(old?.value ?? "", version, origin)).toBe("conflict");
    }
    expect((await store.read([], TO_INSPECT)).metadata?.value).toBe(newer?.value);
  });

  test.runIf(kind.deletes?.metadata)(
    "the metadata record isn't replaced if it has been deleted",
    async ({ scene }) => {
      const { metadata, origin } = await scene.store.read([], TO_INSPECT);
      await deleting("metadata").make(scene, []);
      expect(await scene.store.swapMetadata(metadata?.value ?? "", metadata?.version, origin)).toBe(
        "conflict",
      );
    },
  );

  test("no version from before a data loss matches, although the same writes are repeated", async ({
    scene,
  }) => {
    const { store } = scene;
    const key = freshPlace();
    const replay = async (owner: string): Promise<Seen> => {
      // Only a restart makes etcd reuse its revisions.
      await loseData(scene, kind.kind === "etcd");
      await write(store, [key], lockedBy(owner));
      return readKey(store, key, TO_INSPECT);
    };
    const seen = await replay(ALICE);
    const latest = await replay(BOB);
    // In a container, memcached always has the same pid, so two starts within a second have the same origin.
    const { origin } = kind.kind === "memcached" ? latest : seen;

    const condition = { seen, underMetadata: false };
    expect({
      release: await swapKey(store, key, released(recordIn(seen)), condition),
      metadata: await store.swapMetadata(seen.metadata?.value ?? "", seen.metadata?.version, origin),
    }).toEqual({ release: "conflict", metadata: "conflict" });
  });
}

// Changes

/** An empty record gets a retention, or it would be deleted at once. */
function recordOrEmpty({ key, now }: Seen): LockRecord {
  return key?.value ?? { ...EMPTY_RECORD, retainUntil: Math.ceil(now.atMostMs) + RETENTION_MS };
}

function edited(edit: (record: LockRecord) => LockRecord): Next {
  return (seen) => edit(recordOrEmpty(seen));
}

function extendedBy(ms: number): (record: LockRecord) => LockRecord {
  return ({ lock, ...rest }) => ({ ...rest, lock: lock && { ...lock, expiresAt: lock.expiresAt + ms } });
}

function raisedBy(step: bigint): (record: LockRecord) => LockRecord {
  return (record) => ({ ...record, counter: record.counter + step });
}

function writing(next: Next): Make {
  return ({ store }, keys) => write(store, keys, next);
}

/**
 * Starts from the record that was written. A read may only estimate its times, and writing those back would
 * change them too.
 */
function editing(edit: (record: LockRecord) => LockRecord): Make {
  return ({ store }, keys, written) =>
    write(store, keys, (seen, i) => edit(written?.get(keys[i] ?? "") ?? recordOrEmpty(seen)));
}

function editingLock(fields: { readonly owner?: string; readonly fence?: bigint }): Make {
  return editing(({ lock, ...rest }) => ({ ...rest, lock: lock && { ...lock, ...fields } }));
}

function deleting(part: Part): Required<Pick<Change, "appliesTo" | "make">> {
  return {
    appliesTo: ({ deletes }) => deletes?.[part] !== undefined,
    make: async ({ kind, server, place }, keys) => kind.deletes?.[part]?.(server, place, keys),
  };
}

/** On etcd, the text of the metadata key stays the same. */
async function quarantineInPlace({ store }: Scene): Promise<void> {
  const { metadata, now, origin } = await store.read([], TO_INSPECT);
  const before = parseMetadata(metadata?.value ?? "") ?? expect.fail("there is no metadata record");
  const text = formatMetadata({ ...before, quarantinedUntil: now.atMostMs + LEASE_MS });
  expect(await store.swapMetadata(text, metadata?.version, origin)).toBe("written");
}

/** Loses everything, and puts the namespace back into service. */
async function loseData({ kind, server, place, session, store }: Scene, mustRestart = false): Promise<void> {
  if (kind.wipe === undefined || mustRestart) await server.restart("lost");
  else await kind.wipe(server, place);
  await eventually("in service", () => putInService(session));
  await eventually("connected", () => store.read([], TO_INSPECT));
}

async function metadataIn({ store }: Pick<Scene, "store">): Promise<Seen["metadata"]> {
  return (await store.read([], TO_INSPECT)).metadata;
}

function fromAnotherServer(seen: Seen): Seen {
  return { ...seen, origin: "another.server" };
}
