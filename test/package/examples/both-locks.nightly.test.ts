/** The migration guide's `withBothLocks`, around the real redlock. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startRedis } from "../../support/servers/redis-server.js";
import { install, type Installed } from "../installed.js";
import { addExamples, readExample, withoutTypes } from "./add-examples.js";

let project: Installed;
beforeAll(async () => {
  project = await install(["ioredis", "redlock"]);
  await addExamples(project, ["recipes/both-locks"]);
  const skipping = readExample("recipes/both-locks.ts").replace("locker.withLock(", "locker.tryWithLock(");
  await project.write("skipping.js", withoutTypes(skipping));
});
afterAll(() => project?.remove());

/** Runs the body of an async function beside a locker and a redlock, and resolves to what it returns. */
async function resultOf(body: string): Promise<unknown> {
  const server = await startRedis();
  onTestFinished(() => server.stop());
  await initServers([server]);
  const code = `
    import { once } from "node:events";
    import { Redis } from "ioredis";
    import Redlock from "redlock";
    import { openLocker } from "quorum-lock/config";
    import { loseLease } from "quorum-lock/testing";
    import { withBothLocks } from "./both-locks.js";
    import * as skipping from "./skipping.js";

    const client = new Redis("${server.url}");
    const redlock = new Redlock([client], { retryCount: 0 });
    globalThis.locker = await openLocker();
    globalThis.withOldLock = (keys, job) => redlock.using([keys].flat(), 3_000, job);
    const warnings = [];
    console.warn = (text) => warnings.push(text);
    const nameOf = (error) => error.name;
    console.log(JSON.stringify(await (async () => { ${body} })()));
    process.exit();`;
  const env = { QUORUM_LOCK_BACKENDS: server.url, NODE_NO_WARNINGS: "1" };
  return JSON.parse(await project.run(process.execPath, ["--input-type=module", "--eval", code], env));
}

await describeWithServer("redis-7", "withBothLocks", () => {
  test("holds several keys in both libraries, and passes on the lease", async () => {
    const result = await resultOf(`
      return withBothLocks(["a", "b"], async (lease) => ({
        keys: [...lease.tokens.keys()],
        old: await withOldLock("b", async () => "ran").catch(nameOf),
        isNewHeld: await locker.isLocked("b"),
      }));`);
    expect(result).toEqual({ keys: ["a", "b"], old: "ExecutionError", isNewHeld: true });
  });

  test("doesn't start the job while an old version holds the key", async () => {
    const result = await resultOf(`
      await redlock.acquire(["a"], 60_000);
      return withBothLocks("a", async () => "ran").catch(nameOf);`);
    expect(result).toBe("ExecutionError");
  });

  test("keeps the job's error or result if the old lock's release fails", async () => {
    const result = await resultOf(`
      const failing = () => client.del("a").then(() => Promise.reject(new RangeError()));
      const paying = () => client.del("a").then(() => "paid");
      return [await withBothLocks("a", failing).catch(nameOf), await withBothLocks("a", paying), warnings.length];`);
    expect(result).toEqual(["RangeError", "paid", 1]);
  });

  test.each([
    ["old", 'client.del("a")', "AbortError"],
    ["new", "loseLease(lease)", "LeaseLostError"],
  ])("stops the job, and reports no success, if the %s lock is lost", async (_, lose, expected) => {
    const result = await resultOf(`
      const job = (lease, signal) =>
        Promise.all([once(signal, "abort", { signal: AbortSignal.timeout(30_000) }).catch(() => process.exit(1)), ${lose}]);
      return withBothLocks("a", job).catch(nameOf);`);
    expect(result).toBe(expected);
  });

  test.each([
    ["once at every stage with a minimum hold in both deployments", "hold", "hold", [1, 1, 1, 1, 1, 1]],
    ["twice if only the second deployment has a minimum hold", "{}", "hold", [1, 1, 1, 2, 1, 1]],
    ["on every host without a minimum hold", "{}", "{}", [1, 1, 1, 3, 2, 3]],
  ])("runs a cron job %s", async (_, first, second, expected) => {
    const result = await resultOf(`
      const hold = { minHoldMs: 60_000 };
      globalThis.withOldLock = (key, job) => redlock.acquire([key], 60_000).then(() => job(), () => undefined);
      const versions = {
        old: withOldLock,
        both: (key, job) => skipping.withBothLocks(key, job, ${first}),
        new: (key, job) => locker.tryWithLock(key, ${second}, job),
      };
      const runs = [];
      for (const stage of ["old both both", "both old old", "both both both", "both new new", "new both both", "new new new"]) {
        let count = 0;
        for (const version of stage.split(" ")) await versions[version](stage, async () => count++);
        runs.push(count);
      }
      return runs;`);
    expect(result).toEqual(expected);
  });
});
