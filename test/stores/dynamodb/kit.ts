/** Shared by the tests of this folder: servers, clients, tables, and requests that are changed. */
import type { DynamoDB } from "@aws-sdk/client-dynamodb";
import { dynamodb, type DynamoBackendOptions, type DynamoLike } from "../../../src/backends/dynamodb.js";
import type { Backend } from "../../../src/store/backend.js";
import { placeOn, starting, test as plainTest } from "../../tools/kit.js";
import type { RunningServer } from "../../tools/servers/running-server.js";
import { clientOf, createTable, startDynamodb } from "../../tools/servers/start-dynamodb.js";
import type { StartOptions } from "../../tools/servers/start-options.js";
import { startMeddler, type Meddle } from "./meddler.js";

export interface DynamoKit {
  readonly dynamoServer: (options?: StartOptions) => Promise<RunningServer>;
  /** A client with stock settings. */
  readonly client: (server: { readonly port: number }, region?: string) => DynamoDB;
  /** A client whose requests and answers pass through `meddle`. */
  readonly meddled: (server: { readonly port: number }, meddle: Meddle) => Promise<DynamoDB>;
  /** One server for all tests of a file, which neither empty nor stop it, and a table of the test's own. */
  readonly place: Place;
}

/** A server and a table on it. */
export interface Place {
  readonly port: number;
  readonly table: string;
}

export const test = plainTest.extend<DynamoKit>({
  dynamoServer: starting(startDynamodb),
  client: async ({ after }, use) => {
    await use((server, region) => {
      const client = clientOf(server, region);
      after(() => client.destroy());
      return client;
    });
  },
  meddled: async ({ client, after }, use) => {
    await use(async (server, meddle) => {
      const proxy = await startMeddler(server, meddle);
      after(() => proxy.close());
      return client(proxy);
    });
  },
  place: placeOn(startDynamodb, async (port, n) => {
    const [client, table] = [clientOf({ port }), `place-${n}`];
    await createTable(client, table);
    client.destroy();
    return { port, table };
  }),
});

export function backendOn(
  client: DynamoLike,
  place: { readonly table?: string } = {},
  options: DynamoBackendOptions = {},
): Backend {
  const { table } = place;
  return dynamodb(client, { ...(table === undefined ? {} : { table }), ...options });
}
