// dynalite, an emulator of DynamoDB, for the recipe in docs/locking/other-guards.md.
import { DynamoDB } from "@aws-sdk/client-dynamodb";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { startKind, type RunningServer, type Seat } from "./running-server.js";
import { probeTimeoutMs, type StartOptions } from "./start-options.js";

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
      ...(options.args ?? []),
    ],
    env: () => options.env ?? {},
    wipe: (seat) => rm(dataOf(seat), { recursive: true, force: true }),
    answers: async ({ port }) => {
      const client = clientOf({ port });
      await client
        .listTables({}, { abortSignal: AbortSignal.timeout(probeTimeoutMs) })
        .finally(() => client.destroy());
      return true;
    },
  });
  return running;
}

/** A client with stock settings. */
export function clientOf({ port }: { readonly port: number }): DynamoDB {
  const credentials = { accessKeyId: "a", secretAccessKey: "b" };
  return new DynamoDB({ endpoint: `http://127.0.0.1:${port}`, region: "local", credentials });
}

function dataOf({ dir }: Seat): string {
  return join(dir, "data");
}
