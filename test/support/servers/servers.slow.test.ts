/**
 * What no other test would notice: servers that outlive their tests, and a proxy that breaks connections in
 * its own way.
 */
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test as plainTest, vi } from "vitest";
import { resolveServer, type ServerName } from "../../../scripts/servers.mjs";
import { freePort } from "./free-port.js";
import { signal } from "./guarded-process.mjs";
import { describeWithServer } from "./needs.js";
import { respCall, startRedis, type RedisOptions, type RunningRedis } from "./redis-server.js";
import { startTcpProxy, type TcpProxy } from "./tcp-proxy.js";
import { textCall } from "./text-call.js";
import { waitUntil } from "./wait-until.js";

type Stoppable = Pick<RunningRedis, "stop">;

interface Tools {
  /** Stops it when the test is over, however it ends. */
  stopAfter: <T extends Stoppable>(server: T) => T;
  redisOf: (server: ServerName, options?: RedisOptions) => Promise<RunningRedis>;
  proxyTo: (redis: RunningRedis) => Promise<TcpProxy>;
}

// A fixture and not afterEach, which could not tell the servers of concurrent tests apart.
const test = plainTest.extend<Tools>({
  // oxlint-disable-next-line no-empty-pattern -- vitest demands a pattern here
  stopAfter: async ({}, use) => {
    const started: Stoppable[] = [];
    await use((server) => {
      started.push(server);
      return server;
    });
    await Promise.all(started.map((server) => server.stop()));
  },
  redisOf: ({ stopAfter }, use) =>
    use(async (server, options = {}) => stopAfter(await startRedis({ server, ...options }))),
  proxyTo: async ({ stopAfter }, use) => {
    await use(async (redis) => {
      const proxy = await startTcpProxy({ targetPort: redis.port });
      stopAfter({ stop: () => proxy.close() });
      return proxy;
    });
  },
});

test("waitUntil asks again after an error, but not after a failed assertion", async () => {
  const ask = vi
    .fn(async () => true)
    .mockRejectedValueOnce(new Error("not connected"))
    .mockImplementationOnce(async () => expect.fail("two holders"));
  await expect(waitUntil({ what: "a lock", timeoutMs: 60_000 }, ask)).rejects.toThrow("two holders");
});

await describeWithServer("redis-7", "the harness", (server) => {
  test.concurrent("kills a frozen server before it can execute what it has been sent", async ({
    redisOf,
  }) => {
    const redis = await redisOf(server, { appendOnly: "always" });
    const { socket } = await open(redis.port);
    await redis.cli("SET", "before", "1");
    await redis.freeze();
    await new Promise((resolve) => socket.write("SET frozen 1\r\n", resolve));
    await redis.restart("kept");
    expect(await redis.cli("MGET", "before", "frozen")).toEqual(["1", null]);
  });

  test.concurrent("listens only on 127.0.0.1, and reports a port that is taken", async ({ redisOf }) => {
    const { port } = await redisOf(server);
    await expect(
      textCall({ host: "127.0.0.2", port, timeoutMs: 1_000, end: "\r\n" }, "PING\r\n"),
    ).rejects.toThrow(/ECONNREFUSED|no reply/);
    await expect(redisOf(server, { port })).rejects.toThrow(`port ${port} is taken`);
  });

  test.concurrent("leaves no server and no folder when the parent is killed with -9, also when the server is frozen", async ({
    skip,
  }) => {
    const found = await resolveServer(server);
    if ("missing" in found || found.origin === "docker")
      return skip("the engine decides when a container ends");
    const folder = await mkdtemp(join(tmpdir(), "quorum-lock-orphan-"));
    const port = await freePort();
    const script = fileURLToPath(new URL("orphan-parent.mjs", import.meta.url));
    const args = ["--port", String(port), "--bind", "127.0.0.1", "--save", "", "--dir", folder];
    const command = [found.command, ...found.args, ...args];
    const parent = spawn(process.execPath, [script, folder, ...command], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    const pid = Number(await new Promise((resolve) => parent.stdout.once("data", resolve)));
    await waitUntil({ what: "server answers", timeoutMs: 10_000 }, async () => {
      return (await respCall({ port, timeoutMs: 1000 }, ["PING"])) === "PONG";
    });
    signal(pid, "SIGSTOP");
    parent.kill("SIGKILL");
    // Check the port, because a killed process keeps its pid until its new parent reaps it.
    await waitUntil({ what: "server gone", timeoutMs: 10_000 }, () => refuses(port));
    await waitUntil({ what: "folder gone", timeoutMs: 10_000 }, async () => !existsSync(folder));
  });
});

await describeWithServer("redis-7", "a proxy", (server) => {
  test.concurrent("cut towards the client only, commands are executed and their answers wait", async ({
    redisOf,
    proxyTo,
  }) => {
    const redis = await redisOf(server);
    const proxy = await proxyTo(redis);
    const { socket, heard } = await open(proxy.port);
    proxy.cut("to-client");
    socket.write("SET k v\r\n");
    await vi.waitFor(async () => expect(await redis.cli("GET", "k")).toBe("v"), 5000);
    expect(heard()).toBe("");
    proxy.heal();
    await vi.waitFor(() => expect(heard()).toBe("+OK\r\n"), 5000);
  });

  test.concurrent("a client that resets its connection during a partition discards what it sent; one that closes it does not", async ({
    redisOf,
    proxyTo,
  }) => {
    const redis = await redisOf(server);
    const proxy = await proxyTo(redis);
    const resets = await open(proxy.port);
    const closes = await open(proxy.port);
    // Until both have reached the server, a reset would be seen as one of a connection that never was.
    await vi.waitFor(async () => expect(await clientsOf(redis)).toBe(3), 5000);
    proxy.cut("to-server");
    resets.socket.write("SET reset 1\r\n");
    closes.socket.end("SET closed 1\r\n");
    await new Promise((resolve) => setTimeout(resolve, 50));
    resets.socket.resetAndDestroy();
    await new Promise((resolve) => setTimeout(resolve, 50));
    proxy.heal();
    await vi.waitFor(() => expect(proxy.connections).toBe(0), 5000);
    expect(await redis.cli("MGET", "reset", "closed")).toEqual([null, "1"]);
  });
});

async function open(port: number): Promise<{ socket: Socket; heard: () => string }> {
  let text = "";
  const socket = connect(port, "127.0.0.1");
  socket.on("data", (bytes) => (text += bytes.toString()));
  await new Promise((resolve, reject) => socket.once("connect", resolve).once("error", reject));
  socket.on("error", () => undefined);
  return { socket, heard: () => text };
}

function refuses(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1");
    socket.once("connect", () => resolve(!socket.destroy())).once("error", () => resolve(true));
  });
}

async function clientsOf(redis: RunningRedis): Promise<number> {
  return String(await redis.cli("CLIENT", "LIST")).match(/^id=/gm)?.length ?? 0;
}
