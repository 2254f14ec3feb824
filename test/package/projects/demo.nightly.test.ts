/** `npm run demo` checks its own claims, and leaves nothing behind. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { coreServers } from "../../../scripts/servers/recipes.mjs";
import { signal } from "../../support/servers/guarded-process.mjs";
import { describeWithAllServers } from "../../support/servers/needs.js";
import { root } from "../installed.js";
import { newcomer } from "../newcomer.js";

const SOON = { timeout: 120_000, interval: 10 };
const AT_ONCE = { timeout: 10_000 };

await describeWithAllServers([...coreServers.keys()], "npm run demo", () => {
  test("survives a dead server, rejects the frozen holder's write, and ends with the right balance", async () => {
    const demo = startDemo(root);
    expect(await demo.exited, demo.output()).toBe(0);
    expect(demo.output()).toMatch(
      /Redis is killed.*C is frozen.*D writes \$60.*STALE_TOKEN.*correct: .* = \$50/s,
    );
    await expect.poll(demo.leftovers, AT_ONCE).toEqual([]);
  });

  test.each([
    [
      "has no guard",
      "postgresGuard(pool)",
      "{ query: (_lease, ...statement) => pool.query(...statement) }",
      "the stale write was not rejected",
    ],
    ["loses payments", " - amount", "", "the balance is $100 instead of $50"],
  ])("fails if the worker %s", async (_, removed, replacement, complaint) => {
    const clone = await builtClone();
    symlinkSync(join(root, ".cache"), join(clone, ".cache"));
    const worker = join(clone, "scripts/demo/payment-worker.mjs");
    writeFileSync(worker, readFileSync(worker, "utf8").replace(removed, replacement));

    const demo = startDemo(clone);
    expect(await demo.exited).toBe(1);
    expect(demo.output()).toContain(`The demo failed: ${complaint}`);
    await expect.poll(demo.leftovers, AT_ONCE).toEqual([]);
  });

  test.each(["Starting Redis", "redis://", "memcached://", "1. Two worker", "C is frozen"])(
    "leaves nothing behind after Ctrl-C at %j",
    async (moment) => {
      const demo = startDemo(root);
      await expect.poll(demo.output, SOON).toContain(moment);
      signal(-demo.pid, "SIGINT");
      expect(await demo.exited, demo.output()).toBe(130);
      await expect.poll(demo.leftovers, AT_ONCE).toEqual([]);
    },
  );

  test("leaves nothing running after kill -9, not even the frozen worker", async () => {
    const demo = startDemo(root);
    await expect.poll(demo.output, SOON).toContain("C is frozen");
    expect(demo.processes().join()).toContain("payment-worker.mjs");
    signal(demo.pid, "SIGKILL");
    await expect.poll(demo.processes, AT_ONCE).toEqual([]);
  });

  test("reports a download, and stops it after Ctrl-C", async () => {
    const demo = startDemo(await builtClone(), { QL_SERVER_SOURCES: "download" });
    await expect.poll(demo.output, SOON).toContain("Downloading redis-7");
    signal(-demo.pid, "SIGINT");
    await expect.poll(demo.processes, AT_ONCE).toEqual([]);
  });
});

test("npm run demo says how to install a missing server", async () => {
  const demo = startDemo(root, { QL_SERVER_SOURCES: "installed", PATH: "" });
  expect(await demo.exited).toBe(1);
  expect(demo.output()).toContain("brew install etcd");
});

async function builtClone(): Promise<string> {
  const { clone } = await newcomer();
  symlinkSync(join(root, "node_modules"), join(clone, "node_modules"));
  cpSync(join(root, "dist"), join(clone, "dist"), { recursive: true });
  return clone;
}

/** Starts the demo in its own process group, as a terminal does, and with its own temporary folder. */
function startDemo(cwd: string, env: NodeJS.ProcessEnv = {}) {
  const folder = mkdtempSync(join(tmpdir(), "demo-"));
  // Under root, PostgreSQL runs as another user.
  chmodSync(folder, 0o755);
  const options = { cwd, detached: true, env: { ...process.env, ...env, TMPDIR: folder } };
  const child = spawn(process.execPath, ["scripts/demo.mjs"], options);
  onTestFinished(() => {
    child.kill("SIGKILL");
    rmSync(folder, { recursive: true, force: true });
  });

  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
  const processes = () => processesUsing(folder);
  // The harness keeps PostgreSQL's empty data folder for the next run.
  const files = () => readdirSync(folder).filter((name) => !name.startsWith("quorum-lock-data-"));
  return {
    pid: Number(child.pid),
    exited: once(child, "close").then(() => child.exitCode),
    output: () => output,
    processes,
    leftovers: () => [...processes(), ...files()],
  };
}

/** Their command lines. Redis and PostgreSQL overwrite their environment, but they run inside the folder. */
function processesUsing(folder: string): readonly string[] {
  return readdirSync("/proc").flatMap((pid) => {
    try {
      const traces = readFileSync(`/proc/${pid}/environ`, "utf8") + readlinkSync(`/proc/${pid}/cwd`);
      return traces.includes(folder) ? readFileSync(`/proc/${pid}/cmdline`, "utf8") : [];
    } catch {
      // The process has ended, or the entry isn't a process.
      return [];
    }
  });
}
