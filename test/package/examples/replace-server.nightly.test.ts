/**
 * What a new, empty server at an old address does to the records that nobody renews, and the steps of
 * docs/operating/changing-servers.md that keep them. In each test, C has missed a write, and B is replaced.
 */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { openLocker } from "../../../src/config/index.js";
import type { Locker } from "../../../src/index.js";
import { initServers } from "../../support/init-servers.js";
import { freePort } from "../../support/servers/free-port.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { respCall, startRedis, type RunningRedis } from "../../support/servers/redis-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { root } from "../installed.js";

const run = promisify(execFile);

const SETTINGS = { maxValidityMs: 2_000 };
const HOLD_MS = 15_000;

const until = (what: string, isDone: () => Promise<boolean>): Promise<void> =>
  waitUntil({ what, timeoutMs: 60_000, intervalMs: 100 }, isDone);

/** Gives a server another address without a restart. */
async function move(from: number, to: number): Promise<void> {
  await respCall({ port: from, timeoutMs: 30_000 }, ["CONFIG", "SET", "port", to]);
}

async function startServers(isDurable: boolean) {
  async function start(): Promise<RunningRedis> {
    const server = await startRedis({ appendOnly: isDurable ? "always" : undefined });
    onTestFinished(() => server.stop());
    return server;
  }
  const [a, b, c] = await Promise.all([start(), start(), start()]);
  const backends = [a, b, c].map(({ url }) => (isDurable ? `${url}?durable=true` : url));
  await initServers(backends, SETTINGS);

  /** Each call is a new client, as under cron. */
  async function client<T>(use: (locker: Locker) => Promise<T>): Promise<T> {
    await using locker = await openLocker({ file: false, env: {}, backends, ...SETTINGS });
    locker.on("warning", () => undefined);
    return await use(locker);
  }

  async function without<T>({ port }: RunningRedis, use: (locker: Locker) => Promise<T>): Promise<T> {
    const aside = await freePort();
    await move(port, aside);
    return client(use).finally(() => move(aside, port));
  }

  const untilReady = (): Promise<void> =>
    client((locker) =>
      until("three ready servers", async () => {
        await locker.checkReadiness();
        const health = await locker.admin.checkHealth();
        return health.every(({ status }) => status.kind === "reply" && status.reply.kind === "in-service");
      }),
    );

  async function replaceB(spare?: RunningRedis): Promise<void> {
    await b.stop();
    await move((spare ?? (await start())).port, b.port);
    await untilReady();
  }

  await untilReady();
  return { a, b, c, backends, start, client, without, replaceB };
}

await describeWithServer("redis-7", "a new server at the old address", () => {
  const detach = async (locker: Locker): Promise<string> =>
    (await locker.acquire("order", { ttlMs: 600_000, keepAlive: false })).detach();
  const tryOrder = (locker: Locker): Promise<unknown> =>
    locker.tryWithLock("order", () => "granted").then((ran) => ran?.result ?? "held", codeOf);
  const job = (locker: Locker): Promise<unknown> =>
    locker
      .tryWithLock("report", { minHoldMs: HOLD_MS }, () => "ran")
      .then((ran) => ran?.result ?? "skipped", codeOf);

  test("keeps a detached lock that every server has stored", async () => {
    const { client, replaceB } = await startServers(true);
    await client(detach);
    await replaceB();
    expect(await client(tryOrder)).toBe("held");
  });

  test("frees a detached lock that another server has missed", async () => {
    const { c, client, without, replaceB } = await startServers(true);
    await without(c, detach);
    await replaceB();
    expect(await client(tryOrder)).toBe("granted");
  });

  test("can wait until such a lock has ended, which stays held and listed while the old server is off", async () => {
    const { b, c, backends, client, without } = await startServers(true);
    const lock = await without(c, detach);
    await b.stop();
    const listed = async (): Promise<string> => {
      const env = { QUORUM_LOCK_BACKENDS: backends.join(), QUORUM_LOCK_MAX_VALIDITY: "2s" };
      return (await run(process.execPath, [`${root}dist/bin/main.js`, "list"], { env })).stdout;
    };
    expect(await client(tryOrder)).not.toBe("granted");
    expect(await listed()).toContain("order");

    await client((locker) => locker.releaseDetached(lock));
    expect(await listed()).not.toContain("order");
  });

  for (const isDurable of [false, true]) {
    const kind = isDurable ? "durable" : "volatile";

    test(`keeps a minimum hold if it is a fresh process, on ${kind} servers`, async () => {
      const { c, client, without, replaceB } = await startServers(isDurable);
      expect(await without(c, job)).toBe("ran");
      await replaceB();
      expect(await client(job)).toBe("skipped");
    });

    test(`runs a job twice if it has long been running, on ${kind} servers`, async () => {
      const { c, start, client, without, replaceB } = await startServers(isDurable);
      const spare = await start();
      await until("an old spare", async () => {
        const [, seconds] = /uptime_in_seconds:(\d+)/.exec(String(await spare.cli("INFO"))) ?? [];
        return Number(seconds) * 1_000 > HOLD_MS;
      });

      const startedAt = performance.now();
      expect(await without(c, job)).toBe("ran");
      await replaceB(spare);
      expect(await client(job)).toBe("ran");
      expect(performance.now() - startedAt).toBeLessThan(HOLD_MS);
    });

    test(`drops a raised token until it is raised again, on ${kind} servers`, async () => {
      const { a, c, client, without, replaceB } = await startServers(isDurable);
      const raised = (Date.now() + 86_400_000) * 1_000;
      const raise = (locker: Locker): Promise<unknown> => locker.admin.raiseToken("seat", raised);
      const token = (locker: Locker): Promise<number> => locker.withLock("seat", (lease) => lease.token);
      await without(c, raise);
      await replaceB();
      expect(await without(a, token)).toBeLessThan(raised);

      await client(raise);
      expect(await without(a, token)).toBeGreaterThan(raised);
    });
  }
});

function codeOf({ code }: { readonly code: string }): string {
  return code;
}
