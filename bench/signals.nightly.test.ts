/** A signal to npm alone, as a supervisor sends it, must end everything that `npm run bench` has started. */
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { expect, onTestFinished } from "vitest";
import { backendsOf, test } from "../test/integration/cli/running-cli.js";
import { initServers } from "../test/support/init-servers.js";
import { eventually } from "../test/support/kit.js";
import { signal as sendSignal } from "../test/support/servers/guarded-process.mjs";
import { describeWithServer } from "../test/support/servers/needs.js";
import { waitUntil } from "../test/support/servers/wait-until.js";

await describeWithServer("redis-7", "a signal to npm", () => {
  for (const signal of ["SIGTERM", "SIGHUP"] as const) {
    test(`${signal} stops a load and releases its locks`, async ({ redises }) => {
      const servers = await redises(1);
      await initServers(servers);
      const locks = async () => (await servers[0]?.cli("KEYS", "*:l")) as string[];
      const run = startNpm([...backendsOf(servers), "--duration=5m", "--hold=10s"]);
      await eventually("a lock", async () => (await locks()).length > 0);

      await run.stop(signal);
      expect(await locks()).toEqual([]);
    });

    test.for([
      { mode: "the default run", args: [] },
      { mode: "several cases", args: ["latency", "traffic"] },
    ])(`${signal} stops the workers and servers of $mode`, async ({ args }) => {
      const run = startNpm(args);
      await eventually("a worker", async () => run.commands().some((line) => line.includes("worker.mjs")));
      expect(run.commands().join()).toContain("redis-server");

      await run.stop(signal);
    });
  }
});

function startNpm(args: readonly string[]) {
  // Every descendant inherits this variable, which identifies it even after its parent has died. Redis
  // overwrites its environment, but its guard stands in for it: that ignores SIGTERM, and only ends with the
  // server.
  const id = randomUUID();
  const pids = () => readdirSync("/proc").filter((pid) => readProc(pid, "environ").includes(id));
  const commands = () => pids().map((pid) => readProc(pid, "cmdline"));
  onTestFinished(() => pids().forEach((pid) => sendSignal(Number(pid), "SIGTERM")));

  // --ignore-scripts skips the build, which would replace dist/ under other tests.
  const npm = spawn("npm", ["run", "-s", "--ignore-scripts", "bench", "--", ...args], {
    env: { ...process.env, BENCH_RUN: id },
    stdio: "ignore",
  });
  return {
    commands,
    stop(signal: NodeJS.Signals) {
      npm.kill(signal);
      const goal = { what: "all processes gone", timeoutMs: 20_000, detail: () => commands().join("\n") };
      return waitUntil(goal, async () => pids().length === 0);
    },
  };
}

function readProc(pid: string, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "latin1");
  } catch {
    // This entry isn't a process, or the process has ended.
    return "";
  }
}
