// One MongoDB process. For several, see mongodb-replica-set.ts.
import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { startKind, type RunningServer, type Seat } from "./running-server.js";
import { probeTimeoutMs, type StartOptions } from "./start-options.js";

const MONGODB_SERVERS = ["mongodb-8", "mongodb-7"] as const;
export type MongodbServerName = (typeof MONGODB_SERVERS)[number];

export async function startMongodb(
  server: MongodbServerName,
  options: StartOptions = {},
): Promise<RunningServer> {
  const { running } = await startKind({
    server,
    port: options.port,
    keepsData: true,
    portTaken: /Address already in use/,
    url: ({ port }) => `mongodb://127.0.0.1:${port}`,
    args: (seat) => [...argsOf(seat), ...(options.args ?? [])],
    env: () => options.env ?? {},
    wipe,
    answers: async (seat, body) => {
      // With --auth, it doesn't report its pid.
      const hidesPid = options.args?.includes("--auth") === true;
      const reply = await ask(seat.port, hidesPid ? { hello: 1 } : { serverStatus: 1 });
      return hidesPid || Number(reply["pid"]) === body.pid;
    },
  });
  return running;
}

function argsOf(seat: Seat): string[] {
  const where = ["--port", String(seat.port), "--bind_ip", "127.0.0.1", "--nounixsocket"];
  return [...where, "--dbpath", dataOf(seat), "--wiredTigerCacheSizeGB", "0.25", "--quiet"];
}

async function wipe(seat: Seat): Promise<void> {
  await rm(dataOf(seat), { recursive: true, force: true });
  await mkdir(dataOf(seat));
}

function dataOf(seat: Seat): string {
  return join(seat.dir, "data");
}

async function ask(port: number, command: object): Promise<Readonly<Record<string, unknown>>> {
  // Loaded only here: it takes a while, and most tests have no MongoDB.
  const { MongoClient } = await import("mongodb");
  const client = new MongoClient(`mongodb://127.0.0.1:${port}`, {
    directConnection: true,
    serverSelectionTimeoutMS: probeTimeoutMs,
    connectTimeoutMS: probeTimeoutMs,
    socketTimeoutMS: probeTimeoutMs,
  });
  try {
    return await client.db("admin").command(command);
  } finally {
    await client.close();
  }
}
