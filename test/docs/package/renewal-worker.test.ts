/**
 * Bundlers leave the renewal worker's file behind. Jobs then still run, but the user has to hear about it.
 */
import { execFile } from "node:child_process";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { install, type Installed } from "./installed.js";

const SERVICE = `
import { once } from "node:events";
import { openLocker } from "quorum-lock/config";

const isWorkerWanted = process.argv[2] === "worker";
const locker = await openLocker({ backends: ["sqlite:locks.db"], maxBlockMs: isWorkerWanted ? undefined : 0 });
const keepRunning = setInterval(() => {}, 1_000);
const warned = isWorkerWanted ? once(process, "warning") : undefined;
for (const key of ["first", "second"]) await locker.withLock(key, () => warned);
await locker.close();
clearInterval(keepRunning);
`;

let project: Installed;
beforeAll(async () => {
  project = await install(["libsql"]);
  await rm(join(project.dir, "node_modules/quorum-lock/dist/lib/renewal-worker.js"));
  await project.write("service.mjs", SERVICE);
});
afterAll(() => project?.remove());

async function stderrOf(mode: string): Promise<string> {
  const options = { cwd: project.dir, timeout: 20_000 };
  return (await promisify(execFile)(process.execPath, ["service.mjs", mode], options)).stderr;
}

test("a worker that cannot start causes one warning, which names the remedy", async () => {
  const stderr = await stderrOf("worker");
  expect(stderr.match(/the renewal worker cannot run/g)).toHaveLength(1);
  expect(stderr).toMatch(/node_modules.*maxBlockMs: 0/);
});

test("maxBlockMs: 0 does without the worker and without the warning", async () => {
  expect(await stderrOf("none")).toBe("");
});
