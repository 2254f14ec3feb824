/** DynamoDB, on the emulator dynalite. */
import { dynamodb } from "../../../src/backends/dynamodb.js";
import { msUntil } from "../../conformance/expiries.js";
import { clientOf, createTable, emptyTable, startDynamodb } from "../../tools/servers/start-dynamodb.js";
import type { Running, Store } from "../every/store.js";
import { LOGIN_TRIALS, NAME_TRIALS, other, refused, same, type OptionTable } from "../every/option-table.js";

async function withClient(server: Running, use: (client: ReturnType<typeof clientOf>) => Promise<void>) {
  const client = clientOf(server);
  await use(client).finally(() => client.destroy());
}

export const stores: readonly Store[] = [
  {
    server: "dynamodb",
    runs: "conformance by day",
    // It wakes no waiters.
    lists: ["conformance", "faults", "recipes", "example", "deployment"],
    closesAtOnce: false,
    namesServer: false,
    connect({ host, port, place, connectTimeoutMs }, after) {
      const client = clientOf({ host, port, connectTimeoutMs });
      after(() => client.destroy());
      return dynamodb(client, { table: place, name: `${host}:${port}` });
    },
    fromUrl(url, after) {
      const client = clientOf({ port: Number(new URL(url).port) });
      after(() => client.destroy());
      return dynamodb(client);
    },
    make: (server, place) => withClient(server, (client) => createTable(client, place)),
    wipe: (server, place) => withClient(server, (client) => emptyTable(client, place)),
    expiries: {
      async leftMs({ port, place }, kind, name) {
        const client = clientOf({ port });
        const Key = { key: { S: `${kind === "job" ? "job" : "key"} ${name}` } };
        const { Item } = await client.getItem({ TableName: place, Key, ConsistentRead: true });
        client.destroy();
        return Item === undefined ? 0 : msUntil(Number(Item["retainUntil"]?.N ?? Infinity) * 1_000);
      },
      // Time to Live counts whole seconds.
      surplusMs: () => 1_000,
    },
    example: {
      packages: ["@aws-sdk/client-dynamodb"],
      addresses: /region: "eu-central-1"/g,
      servers: 1,
      addressOf: ({ port }) =>
        `region: "local", endpoint: "http://127.0.0.1:${port}", credentials: { accessKeyId: "a", secretAccessKey: "b" }`,
    },
  },
];

export const optionTable: OptionTable = {
  adapter: dynamodb,
  trials: {
    ...NAME_TRIALS,
    ...LOGIN_TRIALS,
    table: [
      same("table=quorum-lock"),
      other(async (server) => {
        await withClient(server, (client) => createTable(client, "locks"));
        return `${server.url}?table=locks`;
      }),
    ],
    client: [
      same((server, after) => {
        const client = clientOf(server);
        after(() => client.destroy());
        return dynamodb(client);
      }),
    ],
    // The emulator has one set of tables for all regions, like a global table.
    region: [
      refused((server, after) => {
        const client = clientOf(server, "eu-west-1");
        after(() => client.destroy());
        return dynamodb(client);
      }),
    ],
    endpoint: [
      other(async (server, after) => {
        const second = await startDynamodb();
        after(() => second.stop());
        const client = clientOf(second);
        after(() => client.destroy());
        return dynamodb(client, { name: `127.0.0.1:${server.port}` });
      }),
    ],
  },
};
