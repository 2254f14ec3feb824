/** The interface of a kind of backend. Each has a small file in kinds/. */
import type { Backend } from "../../src/core/store/backend.js";
import type { Faketime } from "../../scripts/servers/faketime.mjs";

/** A running server with its faults. `RunningRedis` of test/support/servers has them all. */
export interface ChaosServer {
  readonly port: number;
  readonly version: string;
  /** SIGSTOP. */
  freeze(): Promise<void>;
  thaw(): Promise<void>;
  /** SIGKILL. */
  kill(): Promise<void>;
  /** Starts it again on the same port, with its confirmed data or empty. Resolves when it answers. */
  restart(how: { readonly empty: boolean }): Promise<void>;
  /** Stops the server permanently and removes its files. */
  stop(): Promise<void>;
  /**
   * Sets its wall clock to so many milliseconds from the true one; only where it was started with `faketime`.
   */
  setClock?(offsetMs: number): Promise<void>;
}

/** A backend at an address. */
export interface Connected {
  readonly backend: Backend;
  close(): void;
}

/** One kind of backend. It loads its client when it connects, since each client process loads all kinds. */
export interface Kind {
  /** As in `--kinds`. */
  readonly name: string;
  /** Whether its data survives a restart. */
  readonly durable: boolean;
  /** Set if it writes nothing to disk, so that it can't come back with any of its data. */
  readonly alwaysRestartsEmpty?: true;
  /** Whether its wall clock can be set. */
  readonly setsClock: boolean;
  /** Rejects, saying how to get it, where the server is missing. */
  start(how: { readonly faketime: Faketime | undefined }): Promise<ChaosServer>;
  /** A backend on 127.0.0.1; `name` is unique among the backends of a locker. */
  connect(at: { readonly port: number; readonly name: string }): Promise<Connected>;
}
