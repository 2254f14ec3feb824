/**
 * A durable primary and its synchronous standby behind one address, modeled on PostgreSQL with
 * `losslessFailover`.
 */
import { DURABLE_BY_WALL_CLOCK, SQL_MAINTENANCE_MS } from "../../src/backends/shared/capabilities.js";
import { BackendError } from "../../src/core/errors/errors.js";
import type { Backend } from "../../src/core/store/backend.js";
import type { Records, Store, Stored, Swapped } from "../../src/core/store/store.js";
import type { VirtualTime } from "../../src/testing/index.js";
import { addressOf } from "../../src/core/store/address.js";

type Rows = ReadonlyMap<string, Stored<unknown, object>>;

const METADATA = "metadata";

export class ReplicatedServer {
  isDown = false;
  /**
   * Writes become visible on the primary, but fail, like commits that are canceled while they wait for the
   * standby.
   */
  isStandbyStalled = false;
  /** The share of requests that the load balancer sends to the standby. */
  misrouted = 0;
  /** What the standby has. The log is sequential, so a confirmed write takes all earlier ones with it. */
  confirmed: Rows = new Map();
  #visible: Rows = new Map();
  #timeline = 1;
  #predecessor: string | undefined;
  readonly #time: VirtualTime;
  readonly #clock;

  constructor(time: VirtualTime) {
    this.#time = time;
    this.#clock = time.backendClock();
  }

  promoteStandby(): void {
    this.#predecessor = String(this.#timeline++);
    this.#visible = this.confirmed;
    this.isStandbyStalled = false;
  }

  /** A restore, or a failover to an asynchronous standby that only got this far. */
  goBackTo(rows: Rows): void {
    this.#predecessor = undefined;
    this.#timeline++;
    this.#visible = this.confirmed = rows;
  }

  backend(): Backend {
    const store: Store<object> = {
      read: async (names) => this.#read(names),
      write: async ([{ name, value, version }], { seen, underMetadata }) =>
        underMetadata && seen.metadata?.version !== this.#visible.get(METADATA)?.version
          ? ["conflict"]
          : [this.#write(`lock ${name}`, value, version, seen.origin)],
      swapMetadata: async (text, seen, origin) => this.#write(METADATA, text, seen, origin),
      list: async () => ({ keys: [], next: undefined }),
      checkHealth: async () => ({ server: "simulated", wallMs: undefined, findings: [] }),
      close: async () => undefined,
    };
    const capabilities = {
      ...DURABLE_BY_WALL_CLOCK,
      lateByMs: 1,
      acquireRoundTrips: 2,
      failoverMs: SQL_MAINTENANCE_MS,
    };
    return {
      kind: "postgres",
      name: "db",
      address: addressOf({ server: undefined, namespace: [] }),
      client: {},
      capabilities,
      open: () => store,
    };
  }

  #read(names: readonly string[]): Records<object> {
    const origin = this.#route();
    const rows = origin === "standby" ? this.confirmed : this.#visible;
    const nowMs = Number(this.#clock.wallMicros()) / 1000;
    const now = { atLeastMs: nowMs, atMostMs: nowMs };
    return {
      now,
      wall: now,
      origin,
      predecessor: origin === "standby" ? undefined : this.#predecessor,
      serverId: origin,
      metadata: rows.get(METADATA) as Stored<string, object> | undefined,
      found: names.map((name) => rows.get(`lock ${name}`)) as Records<object>["found"],
    };
  }

  /** Only a planted bug omits `readOn`. */
  #write(row: string, value: unknown, seen: object | undefined, readOn: string | undefined): Swapped {
    const origin = this.#route();
    if (origin !== (readOn ?? origin)) return "conflict";
    if (origin === "standby")
      throw new BackendError("BACKEND_READONLY", { backend: "db", detail: "it is a standby" });
    if (this.#visible.get(row)?.version !== seen) return "conflict";

    this.#visible = new Map(this.#visible).set(row, { value, version: {} });
    if (this.isStandbyStalled)
      throw new BackendError("BACKEND_DISCONNECTED", { backend: "db", detail: "canceled" });
    this.confirmed = this.#visible;
    return "written";
  }

  /** The origin of the server that gets the next request. */
  #route(): string {
    if (this.isDown) throw new BackendError("BACKEND_NOT_CONNECTED", { backend: "db", detail: "it is down" });
    return this.#time.random() < this.misrouted ? "standby" : String(this.#timeline);
  }
}
