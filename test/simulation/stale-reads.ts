/**
 * A server that answers some reads from an old snapshot, while its conditional writes stay correct. etcd and Galera
 * have both done that in healthy clusters.
 */
import type { MemoryBackend } from "../../src/backends/memory.js";
import { withoutExpired, type LockRecord } from "../../src/core/protocol/lock-record.js";
import type { Deployment } from "../../src/core/store/backend.js";
import type { Read, Store } from "../../src/core/store/store.js";
import { withJobs } from "../tools/with-jobs.js";

export interface Snapshot {
  readonly records: ReadonlyMap<string, LockRecord>;
  readonly metadata: Promise<Read<unknown>["metadata"]>;
  readonly jobs: Promise<ReadonlyMap<string, Read<unknown>["job"]>>;
}

const READ = { mayLockForMs: undefined } as const;

export function snapshotOf(backend: MemoryBackend, deployment: Deployment): Snapshot {
  const store = backend.open(deployment);
  const reading = store.read(undefined, READ);
  const jobOf = async (name: string) => [name, (await store.readJob(name, READ)).job] as const;
  return {
    records: new Map(backend.client as Snapshot["records"]),
    metadata: reading.then(({ metadata }) => metadata),
    jobs: store
      .listJobs({ cursor: undefined, pageSize: Infinity })
      .then(async ({ keys }) => new Map(await Promise.all(keys.map(jobOf)))),
  };
}

export interface Lag {
  readonly snapshot: Snapshot;
  /** Whether the next read is answered from the snapshot. */
  isStale(): boolean;
}

/** One connection's store. It behaves like `store` while `currentLag` returns undefined. */
export function withStaleReads(store: Store<unknown>, currentLag: () => Lag | undefined): Store<unknown> {
  function staleSnapshot(): Snapshot | undefined {
    const lag = currentLag();
    return lag?.isStale() === true ? lag.snapshot : undefined;
  }

  return {
    ...store,
    read(key, intent) {
      const reading = store.read(key, intent);
      const snapshot = staleSnapshot();
      if (snapshot === undefined) return reading;

      const value = key === undefined ? undefined : snapshot.records.get(key);
      // The memory store's version of a record is the record itself.
      const stored = value && { value, version: value };
      return reading.then(async (read) => ({ ...read, metadata: await snapshot.metadata, key: stored }));
    },
    readJob(name, intent) {
      const reading = withJobs(store).readJob(name, intent);
      const snapshot = staleSnapshot();
      return snapshot === undefined
        ? reading
        : reading.then(async (read) => ({ ...read, job: (await snapshot.jobs).get(name) }));
    },
    list(request) {
      const snapshot = staleSnapshot();
      if (snapshot === undefined) return store.list(request);

      return store.read(undefined, READ).then(({ now }) => {
        const locked = [...snapshot.records].filter(
          ([key, record]) => key.startsWith(request.prefix) && withoutExpired(record, now).lock !== undefined,
        );
        return { keys: locked.map(([key]) => key), next: undefined };
      });
    },
  };
}
