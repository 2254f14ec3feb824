/**
 * A server like Redis, for `restart-world.ts`: it reports for how long it has lost nothing, and may restart
 * from a snapshot. A durable one is never restarted.
 */
import { memory, type MemoryBackend } from "../../src/backends/memory.js";
import { BackendError } from "../../src/core/errors/errors.js";
import type { LockRecord } from "../../src/core/protocol/lock-record.js";
import { parseMetadata } from "../../src/core/protocol/metadata-format.js";
import type { Stamp } from "../../src/core/protocol/stamp.js";
import type { Backend } from "../../src/core/store/backend.js";
import type { Records, Store } from "../../src/core/store/store.js";
import type { VirtualTime } from "../../src/testing/index.js";
import { ANY_DEPLOYMENT } from "../unit/core/locker/stage.js";

interface Snapshot {
  readonly records: ReadonlyMap<string, LockRecord>;
  readonly metadata: string | undefined;
}

export class RestartingServer {
  readonly backend: Backend;
  /** Writes of a stamp fail. */
  losesStamps = false;
  onStamp: (stamp: Stamp) => void = () => undefined;
  readonly #memory: MemoryBackend;
  /** Bypasses the network. */
  readonly #direct: Store<unknown>;
  readonly #time: VirtualTime;
  /** Undefined after a flush. */
  #startedAtMs: number | undefined;
  #evictions = 0;
  #snapshot: Snapshot | undefined;

  constructor(name: string, time: VirtualTime, { durable }: { readonly durable: boolean }) {
    this.#time = time;
    this.#startedAtMs = time.trueMs();
    let incarnations = 0;
    this.#memory = memory({
      name,
      clock: time.backendClock(),
      newIncarnation: () => `${name}-${++incarnations}`,
    });
    this.#direct = this.#memory.open(ANY_DEPLOYMENT);

    const capabilities = { ...this.#memory.capabilities, durable, inProcess: false, acquireRoundTrips: 1 };
    this.backend = {
      ...this.#memory,
      capabilities,
      open: (deployment) => this.#reporting(this.#memory.open(deployment)),
    };
  }

  /** Loses all data. */
  restart(): void {
    this.#memory.restart("lost");
    this.#evictions = 0;
    this.#startedAtMs = this.#time.trueMs();
  }

  flush(): void {
    this.restart();
    this.#startedAtMs = undefined;
  }

  /** Replaces the snapshot. */
  async save(): Promise<true> {
    const { metadata } = await this.#direct.read([], { mayLockForMs: undefined });
    this.#snapshot = { records: new Map(this.#records), metadata: metadata?.value };
    return true;
  }

  /** Resolves to a function that restarts the server with the data that it has now. */
  async backUp(): Promise<() => Promise<void>> {
    await this.save();
    const backup = this.#snapshot;
    return () => {
      this.#snapshot = backup;
      return this.restartFromSnapshot();
    };
  }

  /** Unless it is detectable, the metadata record passes for one that this server has written. */
  async loadBackupOf(
    other: RestartingServer,
    { isDetectable }: { readonly isDetectable: boolean },
  ): Promise<void> {
    await other.save();
    this.#snapshot = other.#snapshot;
    await this.restartFromSnapshot();
    if (isDetectable) return;

    const { origin: theirs } = await other.#direct.read([], { mayLockForMs: undefined });
    const { metadata, origin } = await this.#direct.read([], { mayLockForMs: undefined });
    await this.#direct.swapMetadata(metadata?.value.replace(theirs, origin) ?? "", metadata?.version, origin);
  }

  async restartFromSnapshot(): Promise<void> {
    const { records = [], metadata } = this.#snapshot ?? {};
    this.restart();
    for (const [key, record] of records) this.#records.set(key, record);
    if (metadata !== undefined) await this.#direct.swapMetadata(metadata, undefined, "");
  }

  /** Writes the record of a restart as version 0.1.0 does, which copies the fields that it doesn't know. */
  async reincarnateAsOlderVersion(): Promise<void> {
    const { metadata, origin, now } = await this.#direct.read([], { mayLockForMs: undefined });
    const [format, , , lengthMs, ...rest] = metadata?.value.split(" ") ?? [];
    const untilMs = Math.ceil(now.atMostMs) + Number(lengthMs);
    const text = [format, `v.${origin}.0.older`, untilMs, lengthMs, ...rest].join(" ");
    await this.#direct.swapMetadata(text, metadata?.version, origin);
  }

  /** Replaces the metadata record with one of the format before stamps. `voters` is that field's text. */
  async storeVoters(voters: string): Promise<void> {
    const { metadata, origin } = await this.#direct.read([], { mayLockForMs: undefined });
    const { incarnation } = parseMetadata(metadata?.value ?? "") ?? {};
    await this.#direct.swapMetadata(`ql1 ${incarnation} 30000 0 ${voters} - 0 0`, metadata?.version, origin);
  }

  /** Evicts the record of a lock, or one of another application's keys. */
  evict(key?: string): void {
    this.#evictions++;
    if (key !== undefined) this.#records.delete(key);
  }

  get #records(): Map<string, LockRecord> {
    return this.#memory.client as Map<string, LockRecord>;
  }

  /** The fast path of the memory adapter wouldn't notice an eviction. */
  #reporting(store: Store<unknown>): Store<unknown> {
    const completed = (read: Records<unknown>): Records<unknown> => ({
      ...read,
      intactMs:
        this.#startedAtMs === undefined || this.#evictions > 0
          ? undefined
          : this.#time.trueMs() - this.#startedAtMs,
      losses: this.#evictions,
      hasEvicted: this.#evictions > 0,
    });
    return {
      ...store,
      fast: undefined,
      wakeUps: undefined,
      read: (...args) => store.read(...args).then(completed),
      swapMetadata: async (text, ...rest) => {
        const stamp = parseMetadata(text)?.stamp;
        if (stamp !== undefined && this.losesStamps)
          throw new BackendError("BACKEND_REFUSED", {
            backend: this.backend.name,
            detail: "the write was lost",
          });

        const outcome = await store.swapMetadata(text, ...rest);
        if (stamp !== undefined && outcome === "written") this.onStamp(stamp);
        return outcome;
      },
    };
  }
}
