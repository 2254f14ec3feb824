/** Connects to the servers of the user's client. All lockers in the process share one connection at a time. */
import type { Connectivity } from "../../core/store/connectivity.js";
import { shareConnection, type SharedConnection } from "../connection/kept-connection.js";
import { Calls } from "./calls.js";
import type { OwnClient, ZooKeeperAcl, ZooKeeperLike } from "./client.js";
import { dialOptions } from "./connection.js";

export interface EnsembleOptions {
  readonly name: string;
  readonly prefix: string;
  readonly acl: readonly ZooKeeperAcl[] | undefined;
}

export class Ensemble {
  readonly #options: EnsembleOptions;
  readonly #connection: SharedConnection<OwnClient>;

  constructor(template: ZooKeeperLike, options: EnsembleOptions) {
    this.#options = options;
    this.#connection = shareConnection(template, dialOptions(template, options.name));
  }

  get connectivity(): Connectivity {
    return this.#connection;
  }

  /** Runs calls on one connection. */
  run<T>(calls: (on: Calls) => Promise<T>): Promise<T> {
    return this.#connection.use((connection) => calls(new Calls(connection, this.#options)));
  }

  close(): Promise<void> {
    return this.#connection.leave();
  }
}
