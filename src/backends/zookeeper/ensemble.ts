/** Connects to the servers of the user's client. All lockers in the process share one connection at a time. */
import { BackendError } from "../../errors/errors.js";
import { MAY_STILL_EXECUTE } from "../../errors/remedies.js";
import { closedFault, withBackendName } from "../../store/backend-errors.js";
import { SharedByClient } from "../shared/shared-by-client.js";
import { withTimeout } from "../shared/with-timeout.js";
import { Calls } from "./calls.js";
import type { ZooKeeperAcl, ZooKeeperLike } from "./client.js";
import { Connection } from "./connection.js";

export interface EnsembleOptions {
  readonly name: string;
  readonly prefix: string;
  readonly acl: readonly ZooKeeperAcl[] | undefined;
  readonly requestTimeoutMs: number;
}

const ensembles = new SharedByClient<{ connection?: Connection }>();
const REOPEN_MS = 50;

export class Ensemble {
  readonly #template;
  readonly #options;
  readonly #share;
  #isClosed = false;

  constructor(template: ZooKeeperLike, options: EnsembleOptions) {
    this.#template = template;
    this.#options = options;
    this.#share = ensembles.join(
      template,
      () => ({}),
      ({ connection }) => connection?.close(),
    );
  }

  /** Runs calls on one connection. They share a single request timeout. */
  async run<T>(calls: (on: Calls) => Promise<T>): Promise<T> {
    const { name, requestTimeoutMs: timeoutMs } = this.#options;
    if (this.#isClosed) throw closedFault(name);

    const connection = this.#connection();
    await connection.opened.catch((error: BackendError) => {
      throw withBackendName(name, error);
    });

    const onTimeout = (): void => {
      const what = `its connection was closed after ${timeoutMs} ms without a response ${MAY_STILL_EXECUTE}`;
      connection.giveUp(new BackendError("BACKEND_DISCONNECTED", { backend: name, what }));
    };
    return withTimeout({ backend: name, timeoutMs, onTimeout }, () =>
      calls(new Calls(connection, this.#options)),
    );
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#share.leave();
  }

  /**
   * A connection that failed to open is kept briefly, so that requests fail fast with its error instead of
   * reconnecting.
   */
  #connection(): Connection {
    const shared = this.#share.resource;
    const last = shared.connection;
    const isTooSoon = last?.isReady === false && performance.now() - last.overAtMs < REOPEN_MS;
    if (last !== undefined && (last.over === undefined || isTooSoon)) return last;
    const { name, requestTimeoutMs: handshakeMs } = this.#options;
    return (shared.connection = new Connection(this.#template, { name, handshakeMs }));
  }
}
