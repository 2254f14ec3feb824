/**
 * Puts the operations of a session into batches, for a store that has {@link Store.batches}. Each kind of operation
 * has its own lane (`lane.ts`). An operation that is alone goes to the store's ordinary method.
 */
import { BackendError } from "../errors/errors.js";
import { callerOfAll } from "./caller.js";
import { createLane, createTurns, createWriteLane, type Lane, type LaneOptions } from "./lane.js";
import type { BatchOutcome, Batches, Intent, JobSwap, Read, Store, Swap, Swapped } from "./store.js";
import { jobStoreOf, storesJobs, type StoreWithJobs } from "./stores-jobs.js";

/** The store's methods, with the same results. */
export interface Batched<Version> extends Pick<
  StoreWithJobs<Version>,
  "read" | "swap" | "readJob" | "swapJob" | "swapMetadata"
> {
  /** Sends the waiting operations. Call it before closing the store. */
  flush(): void;
}

type Context = Pick<
  LaneOptions<never, never>,
  "backend" | "turns" | "lockedRecords" | "monotonicMs" | "turn"
>;
type Outcome<Version> = Exclude<BatchOutcome<Version>, "skipped" | BackendError>;

interface NamedRead {
  readonly name: string;
  readonly intent: Intent;
}

/** A job record has up to 14 kB in base64, and Consul accepts 512 kB in a transaction. */
const MAX_JOBS = 32;

export function batched<Version>(
  store: Store<Version>,
  session: Pick<Context, "backend" | "monotonicMs" | "turn">,
): Batched<Version> {
  const { batches } = store;
  const { backend } = session;
  const turns = batches?.connections === undefined ? undefined : createTurns(batches.connections);
  const context = { ...session, turns, lockedRecords: batches?.lockedRecords };
  const reads = batches && readLane(store, batches, context);
  const swaps = batches && swapLane(store, batches, context);
  const jobReads = batches && storesJobs(store) ? jobReadLane(store, batches, context) : undefined;
  const jobSwaps = batches && storesJobs(store) ? jobSwapLane(store, batches, context) : undefined;
  const swapMetadata: Store<Version>["swapMetadata"] = (text, seen, origin, caller) =>
    store.swapMetadata(text, seen, origin, caller);

  const knownOutcome = (outcome: Outcome<Version>): Exclude<Outcome<Version>, "unknown"> => {
    if (outcome !== "unknown") return outcome;
    // It must not be repeated: a second forced release could remove the lock of the next holder.
    const detail = "a batch of writes took effect in part, and it is unknown whether this write did";
    throw new BackendError("BACKEND_REFUSED", { backend, detail });
  };

  return {
    read: (key, intent) =>
      reads === undefined || key === undefined
        ? store.read(key, intent)
        : reads.add({ name: key, intent }, intent.caller),
    swap: (key, next, condition) =>
      swaps?.add({ key, next, condition }, condition.caller).then(knownOutcome) ??
      store.swap(key, next, condition),
    readJob: (name, intent) =>
      jobReads?.add({ name, intent }, intent.caller) ?? jobStoreOf(store, backend).readJob(name, intent),
    swapJob: (name, text, seen, retainUntil, caller) =>
      jobSwaps?.add({ name, text, seen, retainUntil, caller }, caller).then(conflictIfUnknown) ??
      jobStoreOf(store, backend).swapJob(name, text, seen, retainUntil, caller),
    swapMetadata: batches === undefined ? swapMetadata : onePerVersion(swapMetadata),
    flush() {
      for (const lane of [reads, swaps, jobReads, jobSwaps]) lane?.flush();
    },
  };
}

function readLane<Version>(
  store: Store<Version>,
  batches: Batches<Version>,
  context: Context,
): Lane<NamedRead, Read<Version>> {
  return createLane({
    ...context,
    max: batches.maxKeys,
    onlyReads: true,
    fits: haveSamePurpose,
    one: ({ name, intent }) => store.read(name, intent),
    many: (reads) => batches.readMany(namesOf(reads), intentOf(reads)),
  });
}

function swapLane<Version>(
  store: Store<Version>,
  batches: Batches<Version>,
  context: Context,
): Lane<Swap<Version>, Outcome<Version>> | undefined {
  if (batches.swapMany === undefined) return undefined;
  return createWriteLane<Swap<Version>, Outcome<Version>>(
    {
      ...context,
      max: batches.maxKeys,
      fits: haveSameCondition,
      one: ({ key, next, condition }) => store.swap(key, next, condition),
      many: batches.swapMany.bind(batches),
    },
    ({ key }) => key,
  );
}

function jobReadLane<Version>(
  store: StoreWithJobs<Version>,
  batches: Batches<Version>,
  context: Context,
): Lane<NamedRead, Read<Version>> | undefined {
  const readJobs = batches.readJobs?.bind(batches);
  if (readJobs === undefined) return undefined;
  return createLane({
    ...context,
    max: batches.maxJobs ?? Math.min(batches.maxKeys, MAX_JOBS),
    onlyReads: true,
    fits: haveSamePurpose,
    one: ({ name, intent }) => store.readJob(name, intent),
    many: (reads) => readJobs(namesOf(reads), intentOf(reads)),
  });
}

function jobSwapLane<Version>(
  store: StoreWithJobs<Version>,
  batches: Batches<Version>,
  context: Context,
): Lane<JobSwap<Version>, Outcome<Version>> | undefined {
  if (batches.swapJobs === undefined) return undefined;
  return createWriteLane<JobSwap<Version>, Outcome<Version>>(
    {
      ...context,
      max: batches.maxJobs ?? Math.min(batches.maxKeys, MAX_JOBS),
      fits: ({ seen: one }, { seen: other }) =>
        (one.job === undefined) === (other.job === undefined) && hasNoDataLossBetween(one, other),
      one: ({ name, text, seen, retainUntil, caller }) =>
        store.swapJob(name, text, seen, retainUntil, caller),
      many: batches.swapJobs.bind(batches),
    },
    ({ name }) => name,
  );
}

function namesOf(reads: readonly NamedRead[]): readonly string[] {
  return reads.map(({ name }) => name);
}

function haveSamePurpose({ intent: one }: NamedRead, { intent: other }: NamedRead): boolean {
  const mayBothLock = (one.mayLockForMs === undefined) === (other.mayLockForMs === undefined);
  return mayBothLock && one.readOnly === other.readOnly;
}

/** The intent with the longest TTL. */
function intentOf(reads: readonly NamedRead[]): Intent {
  const intents = reads.map(({ intent }) => intent);
  const longest = intents.reduce((one, each) =>
    (each.mayLockForMs ?? 0) > (one.mayLockForMs ?? 0) ? each : one,
  );
  return { ...longest, caller: callerOfAll(intents) };
}

/** A store checks the condition of a batch's first write on behalf of all, except for each record's own version. */
function haveSameCondition<Version>(
  { condition: one }: Swap<Version>,
  { condition: other }: Swap<Version>,
): boolean {
  return (
    one.underMetadata === other.underMetadata &&
    one.mayBeLost === other.mayBeLost &&
    (one.seen.key === undefined) === (other.seen.key === undefined) &&
    hasNoDataLossBetween(one.seen, other.seen)
  );
}

/**
 * A safety rule: two writes only share a batch if the server lost no data between their reads.
 *
 * Suppose a client reads key 1, the server loses its data and is quarantined, and the client then reads key 2. If the
 * write of key 1 shared a batch that checks the newer metadata record, it would grant a lock during the quarantine.
 */
function hasNoDataLossBetween(one: Read<unknown>, other: Read<unknown>): boolean {
  return (
    one.metadata?.value === other.metadata?.value &&
    one.origin === other.origin &&
    one.losses === other.losses
  );
}

/** Merging a job record twice does no harm, so the session can read it and write again. */
function conflictIfUnknown<Version>(outcome: Outcome<Version>): Exclude<Outcome<Version>, "unknown"> {
  return outcome === "unknown" ? "conflict" : outcome;
}

/**
 * If a batch of reads finds the metadata record missing or stale, each of its callers wants to replace it. Only one of
 * those swaps could succeed, so the others wait for it, and report a conflict.
 */
function onePerVersion<Version>(swap: Store<Version>["swapMetadata"]): Store<Version>["swapMetadata"] {
  const inFlight = new Map<Version | undefined, Promise<Swapped>>();
  return (text, seen, origin, caller) => {
    const earlier = inFlight.get(seen);
    if (earlier !== undefined) return earlier.then(() => "conflict");

    const swapping = swap(text, seen, origin, caller).finally(() => inFlight.delete(seen));
    inFlight.set(seen, swapping);
    return swapping;
  };
}
