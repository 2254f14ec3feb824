/** Shared by the tests of this folder: servers, clients, backends on them, and writes that are delayed. */
import { MongoClient, type CommandStartedEvent, type MongoClientOptions } from "mongodb";
import { mongodb, type MongodbBackendOptions, type MongodbLike } from "../../../../src/backends/mongodb.js";
import type { Backend } from "../../../../src/core/store/backend.js";
import { placeOn, starting, test as plainTest } from "../../../support/kit.js";
import { startReplicaSet } from "../../../support/servers/mongodb-replica-set.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startMongodb, type MongodbServerName } from "../../../support/servers/start-mongodb.js";
import type { StartOptions } from "../../../support/servers/start-options.js";

export interface MongoKit {
  readonly mongoServer: (version: MongodbServerName, options?: StartOptions) => Promise<RunningServer>;
  readonly replicaSet: typeof startReplicaSet;
  /** A client with stock settings. */
  readonly client: (server: { readonly port: number }, options?: MongoClientOptions) => MongoClient;
  /**
   * One server for all tests of a file, which neither empty nor stop it, and a database of the test's own.
   */
  readonly place: Place;
}

/** A server and a database on it. */
interface Place {
  readonly port: number;
  readonly database: string;
}

/** A document of the adapter or of another application. */
export interface Document {
  _id: string | { ql: "meta" };
  v?: string;
  text?: string;
  retainUntil?: Date;
}

/** A client that reports the commands of the adapter's own clients, which are made by its constructor. */
export function recordingClient(
  { port }: { readonly port: number },
  options: MongoClientOptions,
  onCommand: (event: CommandStartedEvent) => void,
): MongoClient {
  class Recording extends MongoClient {
    constructor(url: string, given?: MongoClientOptions) {
      super(url, given);
      this.on("commandStarted", onCommand);
    }
  }
  return new Recording(`mongodb://127.0.0.1:${port}`, { ...options, monitorCommands: true });
}

export const test = plainTest.extend<MongoKit>({
  mongoServer: starting(startMongodb),
  replicaSet: starting(startReplicaSet),
  // oxlint-disable-next-line no-empty-pattern -- vitest demands a pattern here
  client: async ({ after }, use) => {
    await use(({ port }, options = {}) => {
      const client = new MongoClient(`mongodb://127.0.0.1:${port}`, options);
      after(() => client.close());
      return client;
    });
  },
  place: placeOn(
    // Once a minute, the TTL monitor would delete the expired documents that tests insert and then look for.
    () =>
      startMongodb("mongodb-8", {
        args: ["--setParameter", "ttlMonitorEnabled=false", "--setParameter", "enableTestCommands=1"],
      }),
    (port, n) => ({ port, database: `place${n}` }),
  ),
});

export function backendOn(
  client: MongodbLike,
  place: { readonly database?: string } = {},
  options: MongodbBackendOptions = {},
): Backend {
  const { database } = place;
  return mongodb(client, { ...(database === undefined ? {} : { database }), ...options });
}
