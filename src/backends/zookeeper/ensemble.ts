/** The servers of a caller's client: one connection at a time, shared by all lockers of the process. */
import { BackendError } from "../../errors/errors.js";
import { closedFault, renamed } from "../../store/backend-errors.js";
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

  /** Runs calls on one connection, all within the bound of one request. */
  async run<T>(calls: (on: Calls) => Promise<T>): Promise<T> {
    const { name, requestTimeoutMs: timeoutMs } = this.#options;
    if (this.#isClosed) throw closedFault(name);
    const connection = this.#connection();
    await connection.opened.catch((error: BackendError) => {
      throw renamed(name, error);
    });
    const onTimeout = (): void => {
      const what = `its connection was given up after ${timeoutMs} ms without an answer (it may still act on the request)`;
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

  /** A connection that never opened stays for a moment, so that requests get its error. */
  #connection(): Connection {
    const shared = this.#share.it;
    const last = shared.connection;
    const isTooSoon = last?.isReady === false && performance.now() - last.overAtMs < REOPEN_MS;
    if (last !== undefined && (last.over === undefined || isTooSoon)) return last;
    const { name, requestTimeoutMs: handshakeMs } = this.#options;
    return (shared.connection = new Connection(this.#template, { name, handshakeMs }));
  }
}
