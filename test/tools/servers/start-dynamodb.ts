// dynalite, an emulator of DynamoDB, with the tables that its clients use.
import { DynamoDB } from "@aws-sdk/client-dynamodb";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { startKind, type RunningServer, type Seat } from "./running-server.js";
import { probeTimeoutMs, type StartOptions } from "./start-options.js";
import { waitUntil } from "./wait-until.js";

export async function startDynamodb(options: StartOptions = {}): Promise<RunningServer> {
  const { running } = await startKind({
    server: "dynamodb",
    port: options.port,
    keepsData: true,
    portTaken: /EADDRINUSE/,
    url: ({ port }) => `dynamodb://127.0.0.1:${port}`,
    args: (seat) => [
      "--host=127.0.0.1",
      `--port=${seat.port}`,
      `--path=${dataOf(seat)}`,
      "--createTableMs=0",
      "--deleteTableMs=0",
      ...(options.args ?? []),
    ],
    env: () => options.env ?? {},
    wipe: (seat) => rm(dataOf(seat), { recursive: true, force: true }),
    answers: async ({ port }) => {
      const client = clientOf({ port });
      const tables = ["quorum-lock", ...(options.tables ?? [])];
      const ready = await Promise.all(tables.map((table) => isTableReady(client, table))).finally(() =>
        client.destroy(),
      );
      return ready.every(Boolean);
    },
  });
  return running;
}

/** A client with stock settings. */
export function clientOf(
  {
    host = "127.0.0.1",
    port,
    connectTimeoutMs,
  }: { readonly host?: string; readonly port: number; readonly connectTimeoutMs?: number | undefined },
  region = "local",
): DynamoDB {
  const credentials = { accessKeyId: "a", secretAccessKey: "b" };
  const handler =
    connectTimeoutMs === undefined ? {} : { requestHandler: { connectionTimeout: connectTimeoutMs } };
  return new DynamoDB({ endpoint: `http://${host}:${port}`, region, credentials, ...handler });
}

/** Makes the table of docs/backends/dynamodb.md, unless it is there. */
export async function createTable(client: DynamoDB, name: string): Promise<void> {
  await waitUntil({ what: `table ${name} ready`, timeoutMs: 30_000 }, () => isTableReady(client, name));
}

/** Deletes the table with all its items, and recreates it. */
export async function emptyTable(client: DynamoDB, name: string): Promise<void> {
  await client.deleteTable({ TableName: name });
  // Until it is gone, it would pass for the new one.
  await waitUntil({ what: `table ${name} gone`, timeoutMs: 30_000 }, async () =>
    client.describeTable({ TableName: name }).then(
      () => false,
      (error: Error) => error.name === "ResourceNotFoundException",
    ),
  );
  await createTable(client, name);
}

async function isTableReady(client: DynamoDB, name: string): Promise<boolean> {
  const call = { abortSignal: AbortSignal.timeout(probeTimeoutMs) };
  const found = await client.describeTable({ TableName: name }, call).catch((error: Error) => {
    if (error.name !== "ResourceNotFoundException") throw error;
  });
  if (found !== undefined) return found.Table?.TableStatus === "ACTIVE";
  await client.createTable(
    {
      TableName: name,
      KeySchema: [{ AttributeName: "key", KeyType: "HASH" }],
      AttributeDefinitions: [{ AttributeName: "key", AttributeType: "S" }],
      BillingMode: "PAY_PER_REQUEST",
    },
    call,
  );
  return false;
}

function dataOf({ dir }: Seat): string {
  return join(dir, "data");
}
