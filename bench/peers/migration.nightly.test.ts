/** The migration guide's two deployments, in which the new lock wraps the old one, for each library. */
import { randomUUID } from "node:crypto";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { install, type Installed } from "../../test/package/installed.js";
import { initServers } from "../../test/support/init-servers.js";
import { describeWithAllServers } from "../../test/support/servers/needs.js";
import { startServer, type RunningServer } from "../../test/support/servers/start-server.js";

/** Each application as it is today: `waits` throws if it can't get the lock, and `skips` doesn't. */
const TODAY = {
  redlock: `import Redlock from "redlock";
    export const waits = (key, job) => new Redlock([client]).using([key], 10_000, job);
    export const skips = (key, job) =>
      new Redlock([client], { retryCount: 0 }).using([key], 10_000, job).catch(() => {});`,
  "redlock-4": `import Redlock from "redlock-4";
    export async function waits(key, job, options) {
      const lock = await new Redlock([client], options).lock(key, 10_000);
      await job().finally(() => lock.unlock());
    }
    export const skips = (key, job) => waits(key, job, { retryCount: 0 }).catch(() => {});`,
  "redis-semaphore": `import { Mutex } from "redis-semaphore";
    export async function waits(key, job, options) {
      const mutex = new Mutex(client, key, options);
      await mutex.acquire();
      await job().finally(() => mutex.release());
    }
    export const skips = (key, job) => waits(key, job, { acquireAttemptsLimit: 1 }).catch(() => {});`,
  "redlock-universal": `import { createLock, IoredisAdapter } from "redlock-universal";
    const adapter = new IoredisAdapter(client);
    export const waits = (key, job) => createLock({ adapter, key }).using(job);
    export const skips = (key, job) => createLock({ adapter, key, retryAttempts: 0 }).using(job).catch(() => {});`,
  etcd3: `import { Etcd3 } from "etcd3";
    const etcd = new Etcd3({ hosts: process.env.ETCD });
    export const waits = (key, job) => etcd.lock(key).do(job);
    export const skips = (key, job) => waits(key, job).catch(() => {});`,
};

/** A module that exports every release of an application. */
const pod = (today: string): string => `
  import { Redis } from "ioredis";
  import { openLocker } from "quorum-lock/config";
  export const client = new Redis(process.env.REDIS);
  const locker = await openLocker();
  ${today}
  export const waitForBoth = (key, job) => locker.withLock(key, () => waits(key, job));
  export const waitForNew = (key, job) => locker.withLock(key, job);
  export const tryBoth = (key, job) => locker.tryWithLock(key, () => skips(key, job));
  export const tryNew = (key, job) => locker.tryWithLock(key, job);`;

const CONTENDER = `
  import { contend } from ${JSON.stringify(new URL("contend.mjs", import.meta.url).href)};
  import * as pod from "./pod.mjs";
  const [, , phase, release] = process.argv;
  await contend({ redis: pod.client, phase, withLock: pod[release] });`;

/** The releases of a skipping application that can meet during the two rollouts, in both orders. */
const PAIRS = [
  "skips tryBoth",
  "tryBoth skips",
  "tryBoth tryBoth",
  "tryBoth tryNew",
  "tryNew tryBoth",
  "tryNew tryNew",
];

await describeWithAllServers(["redis-7", "etcd-3.5"], "the migration guide", () => {
  let project: Installed;
  let redis: RunningServer;
  let etcd: RunningServer;
  beforeAll(async () => {
    [redis, etcd] = await Promise.all([startServer("redis-7"), startServer("etcd-3.5")]);
    await initServers([redis]);
    project = await install(["ioredis", ...Object.keys(TODAY)]);
    await project.write("contender.mjs", CONTENDER);
  });
  afterAll(() => Promise.all([redis?.stop(), etcd?.stop(), project?.remove()]));

  describe.each(Object.entries(TODAY))("from %s", (library, today) => {
    beforeAll(() => project.write("pod.mjs", pod(today)));

    /** The new locks are on the same server as the old ones. */
    const run = (...args: string[]): Promise<string> =>
      project.run(process.execPath, args, {
        REDIS: redis.url,
        ETCD: `http://127.0.0.1:${etcd.port}`,
        QUORUM_LOCK_BACKENDS: (library === "etcd3" ? etcd : redis).url,
      });

    /** Runs one process of each release, and counts the jobs that overlapped. */
    async function overlaps(...releases: readonly [string, string]): Promise<number> {
      const phase = randomUUID();
      const printed = await Promise.all(releases.map((release) => run("contender.mjs", phase, release)));
      return printed.reduce((sum, text) => sum + Number(text), 0);
    }

    /** How often a job runs, if the second release is triggered during or after the first one's run. */
    async function runs(when: "during" | "after", pairs: readonly string[]): Promise<number[]> {
      const triggers = fileURLToPath(new URL("trigger-twice.mjs", import.meta.url));
      return Object.values(JSON.parse(await run(triggers, when, ...pairs)));
    }

    test("no two jobs overlap during either rollout", async () => {
      expect(await overlaps("waits", "waitForBoth")).toBe(0);
      expect(await overlaps("waitForBoth", "waitForNew")).toBe(0);
    });

    test("jobs overlap if the first deployment is left out", async () => {
      expect(await overlaps("waits", "waitForNew")).toBeGreaterThan(0);
    });

    test("a held lock is skipped throughout both rollouts, and a free one is not", async () => {
      expect(await runs("during", PAIRS)).toEqual(PAIRS.map(() => 1));
      expect(await runs("after", PAIRS)).toEqual(PAIRS.map(() => 2));
    });

    test("a job that should be skipped runs twice with withLock", async () => {
      expect(await runs("during", ["waitForNew waitForNew"])).toEqual([2]);
    });
  });
});
