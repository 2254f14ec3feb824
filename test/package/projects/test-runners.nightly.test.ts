/** A project whose tests take locks in the sandboxes and DOM environments of Jest 29 and Vitest. */
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { MAX_NPM_INSTALL_MS, npmInstall, type Installed } from "../installed.js";

const LOCKS = `
import { setTimeout as sleep } from "node:timers/promises";
import { transferableAbortController } from "node:util";
import { createLocker } from "quorum-lock";
import { memory } from "quorum-lock/memory";
import { redis } from "quorum-lock/redis";
import { Redis } from "ioredis";

const locker = createLocker({ backends: [memory()] });
afterAll(() => locker.close());

test("a callback has a live signal, and its own error is reported", async () => {
  expect(await locker.withLock("warenkorb:größe", ({ signal }) => signal.aborted)).toBe(false);
  await expect(locker.withLock("a", () => Promise.reject(new Error("declined")))).rejects.toThrow("declined");
});

test("the signals of Node and of the environment both end a wait", async () => {
  const lease = await locker.acquire("b");
  for (const stop of [new AbortController(), transferableAbortController()]) {
    const waiting = locker.acquire("b", { signal: stop.signal });
    stop.abort();
    await expect(waiting).rejects.toMatchObject({ code: "ABORTED" });
  }
  await lease.release();
});

test("a leader may stop with Node's own abort error", async () => {
  const [stop, warnings] = [new AbortController(), [] as string[]];
  locker.on("warning", ({ code }) => warnings.push(code));
  await locker.runAsLeader("c", { signal: stop.signal }, ({ signal }) => {
    const sleeping = sleep(60_000, undefined, { signal });
    stop.abort();
    return sleeping;
  });
  expect(warnings).toEqual([]);
});

test("an adapter's timers work", async () => {
  const client = new Redis({ path: "no-such.sock", lazyConnect: true });
  const alone = createLocker({ backends: [redis(client)] });
  alone.on("warning", () => {});
  await expect(alone.acquire("d", { waitMs: 300 })).rejects.toMatchObject({ code: "NO_QUORUM" });
  await alone.close();
});

test("await using releases a lease, and closes a locker", async () => {
  let other;
  {
    await using lease = await locker.acquire("e");
    await using leases = await locker.acquire(["f", "g"]);
    await using closing = (other = createLocker({ backends: [memory()] }));
  }
  expect(locker.status().leases).toBe(0);
  await expect(other.acquire("e")).rejects.toMatchObject({ code: "CLOSED" });
});
`;

let project: Installed;
beforeAll(async () => {
  project = await npmInstall({
    "happy-dom": "20",
    ioredis: "6.0.0",
    jest: "29.7.0",
    "jest-environment-jsdom": "29.7.0",
    "ts-jest": "29.4.15",
    typescript: "5.9.3",
    vitest: "4.1.12",
  });
  const compilerOptions = { target: "es2022", module: "commonjs", isolatedModules: true };
  await project.write("tsconfig.json", JSON.stringify({ compilerOptions }));
  await project.write("locks.test.ts", LOCKS);
}, MAX_NPM_INSTALL_MS);
afterAll(() => project?.remove());

test.each(["node", "jsdom"])("Jest 29 in its %s environment, with the setup of the docs", async (name) => {
  const page = readFileSync(new URL("../../../docs/locking/testing.md", import.meta.url), "utf8");
  await project.write("setup.js", /Symbol\.asyncDispose \?\?= [^`]*/.exec(page)?.[0] ?? "");
  const config = { preset: "ts-jest", testEnvironment: name, setupFiles: ["./setup.js"] };
  await project.write("jest.config.json", JSON.stringify(config));
  const report: unknown = JSON.parse(await project.run("node_modules/.bin/jest", ["--ci", "--json"]));
  expect(report).toMatchObject({ numPassedTests: 5 });
});

test.each([
  ["vmThreads", "node"],
  ["vmThreads", "jsdom"],
  ["forks", "jsdom"],
  ["forks", "happy-dom"],
])("Vitest's %s pool in its %s environment", async (pool, environment) => {
  const args = ["run", "--globals", "--reporter=json", `--pool=${pool}`, `--environment=${environment}`];
  const report: unknown = JSON.parse(await project.run("node_modules/.bin/vitest", args));
  expect(report).toMatchObject({ numPassedTests: 5 });
});
