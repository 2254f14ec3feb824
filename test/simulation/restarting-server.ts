/**
 * Makes the simulated server behave like Redis, for `restart-world.ts`: it has just started, counts its
 * evictions, and keeps one snapshot. An incident can also watch the memberships that are written to it, and
 * forge its metadata record.
 */
import { BackendError } from "../../src/core/errors/errors.js";
import { parseMetadata } from "../../src/core/protocol/metadata-format.js";
import type { StoredMembership } from "../../src/core/protocol/membership.js";
import type { Backend } from "../../src/core/store/backend.js";
import type { Records, Store } from "../../src/core/store/store.js";
import type { VirtualTime } from "../../src/testing/index.js";
import type { Snapshot } from "./stale-reads.js";
import { createVirtualServer, type VirtualServer } from "./virtual-server.js";

export class RestartingServer {
  readonly backend: Backend;
  /** Writes of a membership fail. */
  losesMembershipWrites = false;
  onMembershipWrite: (membership: StoredMembership) => void = () => undefined;
  readonly #server: VirtualServer;
  /** Bypasses the network. */
  readonly #direct: Store<unknown>;
  #evictions = 0;
  #snapshot: Snapshot;

  constructor(name: string, time: VirtualTime, { durable }: { readonly durable: boolean }) {
    this.#server = createVirtualServer(time, { name, durable });
    // A simulated server has otherwise been up for a long time.
    this.restart();

    const { backend, deployment: own } = this.#server;
    this.#snapshot = this.#server.backUp(own);
    this.#direct = backend.open(own);
    this.backend = { ...backend, open: (deployment) => this.#reporting(backend.open(deployment)) };
  }

  /** Loses all data. */
  restart(): void {
    this.#server.restart("lost");
    this.#evictions = 0;
  }

  flush(): void {
    this.#server.flush();
    this.#evictions = 0;
  }

  /** Replaces the snapshot. */
  async save(): Promise<true> {
    this.#snapshot = this.#server.backUp(this.#server.deployment);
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

    const theirs = other.#server.origin();
    const { metadata, origin } = await this.#direct.read([], { mayLockForMs: undefined });
    await this.#direct.swapMetadata(metadata?.value.replace(theirs, origin) ?? "", metadata?.version, origin);
  }

  async restartFromSnapshot(): Promise<void> {
    await this.#server.restore(this.#server.deployment, this.#snapshot, "restart");
    this.#evictions = 0;
  }

  /** Writes the record of a restart as version 0.1.0 does, which copies the fields that it doesn't know. */
  async reincarnateAsOlderVersion(): Promise<void> {
    const { metadata, origin, now } = await this.#direct.read([], { mayLockForMs: undefined });
    const [format, , , lengthMs, ...rest] = metadata?.value.split(" ") ?? [];
    const untilMs = Math.ceil(now.atMostMs) + Number(lengthMs);
    const text = [format, `v.${origin}.0.older`, untilMs, lengthMs, ...rest].join(" ");
    await this.#direct.swapMetadata(text, metadata?.version, origin);
  }

  /** Replaces the metadata record with one of the earliest format. `voters` is that field's text. */
  async storeVoters(voters: string): Promise<void> {
    const { metadata, origin } = await this.#direct.read([], { mayLockForMs: undefined });
    const { incarnation } = parseMetadata(metadata?.value ?? "") ?? {};
    await this.#direct.swapMetadata(`ql1 ${incarnation} 30000 0 ${voters} - 0 0`, metadata?.version, origin);
  }

  /** Evicts the record of a lock, or one of another application's keys. */
  evict(key?: string): void {
    this.#evictions++;
    if (key !== undefined) this.#server.evict(key);
  }

  /** The fast path of the memory adapter wouldn't notice an eviction. */
  #reporting(store: Store<unknown>): Store<unknown> {
    const completed = (read: Records<unknown>): Records<unknown> => ({
      ...read,
      intactMs: this.#evictions > 0 ? undefined : read.intactMs,
      losses: this.#evictions,
      hasEvicted: this.#evictions > 0,
    });
    return {
      ...store,
      fast: undefined,
      wakeUps: undefined,
      read: (...args) => store.read(...args).then(completed),
      swapMetadata: async (text, ...rest) => {
        const membership = parseMetadata(text)?.membership;
        if (membership !== undefined && this.losesMembershipWrites)
          throw new BackendError("BACKEND_REFUSED", {
            backend: this.backend.name,
            detail: "the write was lost",
          });

        const outcome = await store.swapMetadata(text, ...rest);
        if (membership !== undefined && outcome === "written") this.onMembershipWrite(membership);
        return outcome;
      },
    };
  }
}
