/** Runs the code of docs/locking/migration-guide.md in two processes, which compete for a lock. */
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { install, root, type Installed } from "../../test/docs/package/installed.js";
import { describeWithServer } from "../../test/tools/servers/needs.js";
import { startRedis, type RunningRedis } from "../../test/tools/servers/redis-server.js";
import { initServers } from "../../test/tools/init-servers.js";

const page = readFileSync(`${root}docs/locking/migration-guide.md`, "utf8");

/** Today's release of each application. */
const TODAY = {
  redlock: "(key, job) => redlock.using([key], 10_000, job)",
  "redlock 4": `async (key, job) => {
    const lock = await redlock.lock(key, 10_000);
    try { return await job(); } finally { await lock.unlock(); }
  }`,
  "redis-semaphore": `async (key, job) => {
    const mutex = new Mutex(client, key);
    await mutex.acquire();
    try { return await job(); } finally { await mutex.release(); }
  }`,
  "redlock-universal": "(key, job) => createLock({ adapter, key }).using(job)",
} as const;

/** Today's release of each application, if it skips a held lock. */
const SKIPPING_TODAY: Readonly<Record<string, string>> = {
  redlock: "(key, job) => new Redlock([client], { retryCount: 0 }).using([key], 10_000, job).catch(() => {})",
  "redlock 4": `async (key, job) => {
    const lock = await new Redlock([client], { retryCount: 0 }).lock(key, 10_000).catch(() => {});
    if (lock) await job().finally(() => lock.unlock());
  }`,
  "redis-semaphore": `async (key, job) => {
    const mutex = new Mutex(client, key, { acquireAttemptsLimit: 1 });
    if (await mutex.tryAcquire()) await job().finally(() => mutex.release());
  }`,
  "redlock-universal":
    "(key, job) => createLock({ adapter, key, retryAttempts: 0 }).using(job).catch(() => {})",
};

/** "redlock 4" is installed beside the beta. */
const packageOf = (library: string): string => library.replace(" ", "-");

type Release = "today" | "first" | "second";

await describeWithServer("redis-7", "the migration guide", () => {
  let project: Installed;
  let server: RunningRedis;
  beforeAll(async () => {
    server = await startRedis();
    await initServers([server]);
    project = await install(["ioredis", ...Object.keys(TODAY).map(packageOf)]);
  });
  afterAll(async () => {
    await server?.stop();
    await project?.remove();
  });

  describe.each(Object.entries(TODAY))("from %s", (library, today) => {
    /** Runs one process of each release, and counts the jobs that overlapped. */
    async function overlaps(...releases: readonly [Release, Release]): Promise<number> {
      const file = `${packageOf(library)}.mjs`;
      await project.write(file, program(library, today, server));
      const phase = randomUUID();
      const printed = await Promise.all(
        releases.map((release) => project.run(process.execPath, [file, phase, release])),
      );
      return printed.reduce((sum, text) => sum + Number(text), 0);
    }

    test("no two jobs overlap while two releases that follow each other run", async () => {
      expect(await overlaps("today", "first")).toBe(0);
      expect(await overlaps("first", "second")).toBe(0);
    });

    test("jobs overlap if the first release is skipped", async () => {
      expect(await overlaps("today", "second")).toBeGreaterThan(0);
    });

    test("work that is done isn't reported as failed because the old lock has vanished", async () => {
      const [setup] = program(library, "", server).split("const releases");
      const script = `${setup}
        const job = () => client.del("vanishing").then(() => "done");
        for (const run of [withOldAndNew, tryWithOld])
          console.log(await run("vanishing", job).catch((error) => error.name));
        process.exit();`;
      await project.write("vanishing.mjs", script);
      expect(await project.run(process.execPath, ["vanishing.mjs"])).toBe("done\ndone\n");
    });

    test("the callback gets a signal", async () => {
      const [setup] = program(library, "", server).split("const releases");
      const script = `${setup}
        console.log(await withOldAndNew("signal", (signal) => signal.constructor.name));
        process.exit();`;
      await project.write("signal.mjs", script);
      expect(await project.run(process.execPath, ["signal.mjs"])).toBe("AbortSignal\n");
    });

    /**
     * For each pair of releases, how often a job runs if the second is triggered during or after the first's
     * run.
     */
    async function runs(when: "during" | "after", pairs: readonly string[]): Promise<unknown> {
      await project.write("pod.mjs", skippingPod(library, server));
      const triggers = fileURLToPath(new URL("trigger-twice.mjs", import.meta.url));
      return JSON.parse(await project.run(process.execPath, [triggers, when, ...pairs]));
    }
    const each = (pairs: readonly string[], count: number): object =>
      Object.fromEntries(pairs.map((pair) => [pair, count]));

    test("a held lock is skipped throughout both rollouts, and a free one is not", async () => {
      const pairs = rollouts("today", "tryBoth", "tryNew");
      expect(await runs("during", pairs)).toEqual(each(pairs, 1));
      expect(await runs("after", pairs)).toEqual(each(pairs, 2));
    });

    test("a job runs twice with the function that the guide warns against", async () => {
      const pairs = ["waitForNew waitForNew"];
      expect(await runs("during", pairs)).toEqual(each(pairs, 2));
    });

    test("a job's error isn't mistaken for a held lock, and frees both locks", async () => {
      await project.write("pod.mjs", skippingPod(library, server));
      const script = `import { tryBoth } from "./pod.mjs";
        for (const name of ["ExecutionError", "LockError", "LockAcquisitionError"]) {
          const job = () => Promise.reject(Object.assign(new Error(), { name }));
          console.log(await tryBoth("${randomUUID()}", job).catch((error) => error.name));
        }
        process.exit();`;
      const printed = await project.run(process.execPath, ["--input-type=module", "--eval", script]);
      expect(printed).toBe("ExecutionError\nLockError\nLockAcquisitionError\n");
    });
  });

  test("from redlock 4, waiting for the new lock doesn't use up the old lock's TTL", async () => {
    const [setup] = program("redlock 4", "", server).split("const releases");
    await project.write(
      "waiting.mjs",
      `${setup}
      // Stands in for a wait that outlasts the old lock, such as a quarantine.
      locker.on("acquired", () => client.del("job"));
      console.log(await withOldAndNew("job", async () => ((await client.exists("job")) ? "held" : "expired")));
      await locker.close();
      client.disconnect();`,
    );
    expect(await project.run(process.execPath, ["waiting.mjs"])).toBe("held\n");
  });
});

/** The pairs of releases that can meet during two rollouts, in both orders. */
function rollouts(today: string, first: string, second: string): readonly string[] {
  const pairs = [
    [today, first],
    [first, today],
    [first, first],
    [first, second],
    [second, first],
    [second, second],
  ];
  return pairs.map((pair) => pair.join(" "));
}

/**
 * A module with the code of the page, which exports each release of an application that skips a held lock.
 */
function skippingPod(library: string, server: RunningRedis): string {
  const [setup] = program(library, "", server).split("const releases");
  const [, shared] =
    /^```mjs\n(.*?)^```$/ms.exec(page.split("### Code that skips a held lock\n")[1] ?? "") ?? [];
  return `${setup}${shared}
export const today = ${SKIPPING_TODAY[library]};
export const tryBoth = tryWithOldAndNew;
export const tryNew = (key, job) => locker.tryWithLock(key, job);
export const waitForNew = (key, job) => locker.withLock(key, job);
`;
}

/** The code of the page with another address, and with one of the three releases to run. */
function program(library: string, today: string, { port }: RunningRedis): string {
  const [start = "", part = ""] = page.split(`### From ${library}\n`);
  const [, beginning = ""] = /^```js\n([\s\S]*?)^```$/m.exec(start) ?? [];
  const [, rest = ""] = /^```mjs\n([\s\S]*?)^```$/m.exec(part) ?? [];
  const code = beginning + rest;
  expect(code.match(/redis:\/\/[^"]*/g)).toEqual(["redis://127.0.0.1:6379"]);
  const here = code.replace(":6379", `:${port}`);
  const installed = here.replace('"redlock"', JSON.stringify(packageOf(library)));
  return `import { contend } from ${JSON.stringify(new URL("contend.mjs", import.meta.url).href)};
${installed}
const releases = {
  today: ${today},
  first: withOldAndNew,
  second: (key, job) => locker.withLock(key, job),
};
const [, , phase, release] = process.argv;
await contend({ redis: client, phase, withLock: releases[release] });
`;
}
