/** The package in other runtimes than Node. They come from npm (scripts/runtimes.mjs). */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { rolldown } from "rolldown";
import { runtime } from "../../../scripts/runtimes.mjs";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startRedis, type RunningRedis } from "../../support/servers/redis-server.js";
import { install, type Installed } from "../installed.js";

/** The job lasts until the lock was extended. */
const locked = (backend: string): string => `
  const locker = createLocker({ backends: [${backend}], ttlMs: 3_000 });
  const key = await locker.withLock("job", async (lease) => {
    await new Promise((resolve) => locker.on("extended", resolve));
    lease.assertHeld();
    return lease.key;
  });
  await locker.close();
  console.log(key, "was locked");
`;
const SAID = "job was locked";

await describeWithServer("redis-7", "locks in", () => {
  let project: Installed;
  let server: RunningRedis;
  beforeAll(async () => {
    server = await startRedis();
    await initServers([server]);
    project = await install(["ioredis"]);
    const imports = `
      import { Redis } from "ioredis";
      import { createLocker } from "quorum-lock";
      import { memory } from "quorum-lock/memory";
      import { redis } from "quorum-lock/redis";
    `;
    const client = `redis(new Redis("redis://127.0.0.1:${server.port}", { lazyConnect: true }))`;
    await project.write("lock.mjs", `${imports}${locked(client)}`);
    await project.write(
      "redis-worker.mjs",
      `${imports}export default { async test() { ${locked(client)} } };`,
    );
    const alone = imports.replace(/.*redis.*\n/gi, "");
    await project.write("worker.mjs", `${alone}export default { async test() { ${locked("memory()")} } };`);
  });
  afterAll(async () => {
    await server?.stop();
    await project?.remove();
  });

  test("the newest Node under its permission model", { timeout: 300_000 }, async () => {
    const allowed = ["--permission", "--allow-fs-read=*", "--allow-net"];
    expect(await project.run(await runtime("node"), [...allowed, "lock.mjs"])).toBe(`${SAID}\n`);
  });

  test("Bun and Deno", { timeout: 300_000 }, async () => {
    expect(await project.run(await runtime("bun"), ["lock.mjs"])).toBe(`${SAID}\n`);
    expect(await project.run(await runtime("deno"), ["run", "-A", "lock.mjs"])).toBe(`${SAID}\n`);
  });

  test.each([
    // Before March 2026 timers were numbers, and ioredis does not load.
    { worker: "worker", date: "2025-10-01" },
    { worker: "redis-worker", date: "2026-03-20" },
  ])("Cloudflare Workers: $worker with the compatibility date $date", { timeout: 300_000 }, async (how) => {
    const bundle = await rolldown({ input: join(project.dir, `${how.worker}.mjs`), platform: "node" });
    const { output } = await bundle.generate({ codeSplitting: false });
    // A worker has no file, which the bundle needs for the require() of CommonJS.
    await project.write("bundle.js", output[0].code.replaceAll("import.meta.url", '"file:///worker.js"'));
    await project.write("worker.capnp", configOf(how.date));
    const said = await project.run(await runtime("workerd"), ["test", "worker.capnp"]);
    expect(said).toContain(SAID);
  });
});

function configOf(date: string): string {
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = ( services = [
  (name = "main", worker = .worker),
  (name = "internet", network = (allow = ["private", "local"])),
] );
const worker :Workerd.Worker = (
  modules = [(name = "worker", esModule = embed "bundle.js")],
  compatibilityDate = "${date}",
  compatibilityFlags = ["nodejs_compat"],
);`;
}
