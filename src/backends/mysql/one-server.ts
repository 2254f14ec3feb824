/**
 * Detects several writable servers behind one address, such as a Galera cluster or an InnoDB Cluster behind a
 * router. Each server would look like a failover to the clients of the others, so the quarantines would never
 * end.
 */
import { BackendError } from "../../core/errors/errors.js";
import { isIncarnationOf, parseMetadata } from "../../core/protocol/metadata-format.js";
import type { Read } from "../../core/store/store.js";
import { realTime } from "../../core/runtime/real-time.js";

/** How long requests are rejected before we check again, in case the address has been fixed. */
const REFUSED_FOR_MS = 10_000;

/** A metadata record that another server wrote, and where and when this client found it. */
interface Takeover {
  readonly incarnation: string;
  readonly setUpServer: string;
  readonly foundAtMs: number;
}

export class OneServerRule {
  readonly #backend: string;
  readonly #quarantineMs: number;
  #refusedUntilMs = 0;
  /** The origin of the most recent connection. */
  #opened: string | undefined;
  #lastTakeover: Takeover | undefined;

  constructor(backend: string, quarantineMs: number) {
    this.#backend = backend;
    this.#quarantineMs = quarantineMs;
  }

  /**
   * Opens a connection. If it is the first, or leads to a new server, also opens a second one and compares
   * the two.
   */
  async open<C extends { readonly origin: string; end(): unknown }>(connect: () => Promise<C>): Promise<C> {
    this.#check();
    if (this.#opened !== undefined) {
      const connection = await connect();
      if (connection.origin === this.#opened) return connection;
      connection.end();
    }

    const [first, second] = await Promise.allSettled([connect(), connect()]);
    if (second.status === "fulfilled") second.value.end();
    if (first.status === "rejected") throw first.reason;
    const connection = first.value;
    if (second.status === "fulfilled" && second.value.origin !== connection.origin) {
      connection.end();
      this.#startRejecting();
    }
    this.#opened = connection.origin;
    return connection;
  }

  /**
   * Finding another server's metadata record once proves nothing. If A is switched over to B and back while
   * this client is idle, the client finds B's record on A, although only one server took writes at any time.
   * It replaces the record and waits out a quarantine. If another server takes the record over again before
   * that ends, both are taking writes.
   */
  checkRead({ metadata, origin }: Read<unknown>): void {
    this.#check();
    const incarnation = metadata && parseMetadata(metadata.value)?.incarnation;
    if (incarnation === undefined || isIncarnationOf(origin, incarnation)) return;

    const previous = this.#lastTakeover;
    if (previous?.incarnation === incarnation) return;

    const nowMs = realTime.monotonicMs();
    this.#lastTakeover = { incarnation, setUpServer: origin, foundAtMs: nowMs };
    if (previous?.setUpServer === origin && nowMs - previous.foundAtMs < this.#quarantineMs)
      this.#startRejecting();
  }

  #startRejecting(): void {
    this.#refusedUntilMs = realTime.monotonicMs() + REFUSED_FOR_MS;
    this.#check();
  }

  #check(): void {
    if (realTime.monotonicMs() >= this.#refusedUntilMs) return;
    const detail =
      "several writable servers respond at this address (a Galera or InnoDB Cluster behind a router?), and " +
      "each connection may reach a different one; use the address of a single server, the same for all clients";
    throw new BackendError("BACKEND_UNSUPPORTED", { backend: this.#backend, detail });
  }
}
