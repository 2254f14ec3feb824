/**
 * A full cache never leaves its quarantine, so everything that reports it must name the evictions and the
 * fix.
 */
import { expect } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { openLocker } from "../../../src/config/index.js";
import type { Locker } from "../../../src/index.js";
import { createMetricsExporter } from "../../../src/integrations/prometheus.js";
import { test } from "../cli/with-servers.js";
import { eventually } from "../../support/kit.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { respCall } from "../../support/servers/resp-call.js";
import { textCall } from "../../support/servers/text-call.js";

interface Cache {
  readonly server: ServerName;
  readonly args: readonly string[];
  readonly add: (port: number, key: string) => Promise<unknown>;
  readonly flush: (port: number) => Promise<unknown>;
  readonly deleteMetadata: (port: number) => Promise<unknown>;
}

const PAGE = "x".repeat(200_000);
const redisCall = (port: number, ...args: string[]): Promise<unknown> =>
  respCall({ port, timeoutMs: 5_000 }, args);
const memcachedCall = (port: number, text: string): Promise<unknown> =>
  textCall({ port, timeoutMs: 5_000, end: "\r\n" }, `${text}\r\n`);

const CACHES: readonly Cache[] = [
  {
    server: "redis-7",
    args: ["--appendonly", "no", "--maxmemory", "4mb", "--maxmemory-policy", "volatile-lru"],
    add: (port, key) => redisCall(port, "SET", key, PAGE, "EX", "3600"),
    flush: (port) => redisCall(port, "FLUSHALL"),
    deleteMetadata: (port) => redisCall(port, "DEL", "ql:meta"),
  },
  {
    server: "memcached-1.6.38",
    args: ["-m", "4"],
    add: (port, key) => memcachedCall(port, `set ${key} 0 0 ${PAGE.length}\r\n${PAGE}`),
    flush: (port) => memcachedCall(port, "flush_all"),
    deleteMetadata: (port) => memcachedCall(port, "delete ql:meta"),
  },
];

/** The choice that breaks the cache comes last, and each has its price. */
const CHOICES = /move .*SQL database.*If you can't, .*noeviction.*-M.*rejects writes/;
const NAMED = /evicted keys.*Move the locks to a server that isn't a cache, or run quorum-lock check/;

const resultOf = (locker: Locker): Promise<string> =>
  locker.withLock("k", { waitMs: 0 }, () => "granted").catch((error: Error) => error.message);

for (const { server, args, add, flush, deleteMetadata } of CACHES) {
  await describeWithServer(server, "a full cache", () => {
    test.concurrent("isn't blamed for a flush", async ({ started }) => {
      const { port, url } = await started(server, { args });
      await using locker = await openLocker({ env: { QUORUM_LOCK_BACKENDS: url } });
      const metrics = createMetricsExporter(locker);
      await locker.admin.bootstrap();

      await flush(port);
      await eventually("the flush is noticed", async () =>
        (await resultOf(locker)).includes("may have lost"),
      );
      expect(metrics.text()).toMatch(/^dlock_backend_evicting.* 0$/m);
      expect(await locker.admin.bootstrap()).toMatchObject({ outcome: "in-use" });
    });

    test.concurrent("is named instead of a quarantine that would never end", async ({ started }) => {
      const { port, url } = await started(server, { args });
      for (let i = 0; i < 60; i++) await add(port, `page:${i}`);
      await using locker = await openLocker({ env: { QUORUM_LOCK_BACKENDS: url } });
      expect(await resultOf(locker)).toMatch(NAMED);
    });

    test.concurrent("is named in errors, warnings, metrics and check", async ({ started, cli }) => {
      const { port, url } = await started(server, { args });
      const env = { QUORUM_LOCK_BACKENDS: url };
      await using locker = await openLocker({ env });
      const warnings: string[] = [];
      locker.on("warning", ({ message }) => warnings.push(message));
      const metrics = createMetricsExporter(locker);
      await locker.admin.bootstrap();
      await locker.withLock("k", () => undefined);

      for (let i = 0; i < 60; i++) await add(port, `page:${i}`);
      await eventually("the evictions are noticed", async () => NAMED.test(await resultOf(locker)));
      expect(await resultOf(locker)).not.toMatch(/in a restart|resumes in/);
      expect(metrics.text()).toMatch(/^dlock_backend_evicting.* 1$/m);

      const campaign = new AbortController();
      const leading = locker.runAsLeader("leader", { signal: campaign.signal }, () => undefined);
      await eventually("the candidate warns", async () =>
        warnings.some((text) => text.includes('"leader"') && NAMED.test(text)),
      );
      campaign.abort();
      await Promise.allSettled([leading]);

      const check = cli(["check"], { env });
      expect(await check.exited).not.toBe(0);
      expect(check.stdout()).toContain("it has evicted keys");
      expect(/What to do\n(.*)/.exec(check.stdout())?.[1]).toMatch(CHOICES);
    });

    test.concurrent("grants locks with the restart guard off, and check only warns", async ({
      started,
      cli,
    }) => {
      const { port, url } = await started(server, { args });
      expect(await cli(["init", "--backend", url]).exited).toBe(0);
      await deleteMetadata(port);

      const env = { QUORUM_LOCK_BACKENDS: url, QUORUM_LOCK_RESTART_GUARD: "off" };
      await using locker = await openLocker({ env });
      for (let round = 0; round < 3; round++) {
        for (let i = 0; i < 60; i++) await add(port, `page:${round}:${i}`);
        expect(await locker.withLock("k", () => "granted")).toBe("granted");
      }

      const check = cli(["check"], { env });
      await check.exited;
      expect(check.stdout()).toMatch(/warning +eviction/);
      expect(check.stdout()).not.toContain("set restartGuard");
    });
  });
}
