// `quorum-lock run` when its watchdog dies or cannot start, or when only the watchdog is left.
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import {
  beatsIn,
  expectGoneInTime,
  isAlive,
  jobArgv,
  lastBeatMs,
  MAIN,
  monotonicMs,
  runArgs,
  test,
  untilAlive,
  untilGone,
  validityEndMs,
} from "./running-cli.js";

await describeWithServer("redis-7", "the watchdog of quorum-lock run", (server) => {
  test("ends the command within the validity of a long lock, which stays locked", async ({ startJob }) => {
    const { run, servers, beats } = await startJob({
      server,
      ttl: "1h",
      maxValidityMs: 3_000,
    });
    run.signal("SIGSTOP");
    await untilGone(beats);
    expectGoneInTime("quorum-lock stopped with a long lock", run, beats);

    expect(await servers[0]?.cli("PTTL", "ql:{:k}:l")).toBeGreaterThan(3_500_000);
    run.signal("SIGKILL");
  });

  test("replaces a watchdog that was killed", async ({ startJob }) => {
    const { run, beats } = await startJob({ server, words: ["ignore-term"] });
    const first = run.watchdogPid();
    process.kill(first, "SIGKILL");
    await waitUntil({ what: "another watchdog", timeoutMs: 5_000 }, async () => run.watchdogPid() !== first);
    run.signal("SIGKILL");
    await untilGone(beats);
    expectGoneInTime("quorum-lock killed with -9 after its watchdog", run, beats);
  });

  test("ends the command in time when quorum-lock is killed while replacing its watchdog", async ({
    startJob,
  }) => {
    const preload = new URL("./die-after-replacing-watchdog.mjs", import.meta.url);
    const env = { NODE_OPTIONS: `--import ${preload.href}` };
    const { run, beats } = await startJob({ server, words: ["ignore-term"], env });
    process.kill(run.watchdogPid(), "SIGKILL");
    await untilGone(beats);
    expect(await run.exited).toBe(-1);
    expectGoneInTime("quorum-lock killed while replacing its watchdog", run, beats);
  });

  test("ends the command in time when both were stopped and the watchdog continues late", async ({
    startJob,
  }) => {
    const { run, servers, beats } = await startJob({ server, ttl: "9s", options: "--kill-grace 3s" });
    // Otherwise quorum-lock may renew the lock as soon as it continues, and then rightly keeps the command.
    await Promise.all(servers.map((each) => each.freeze()));
    const watchdog = run.watchdogPid();
    process.kill(watchdog, "SIGSTOP");
    run.signal("SIGSTOP");
    // Less than the grace, but enough for SIGKILL.
    const endMs = validityEndMs(run);
    await waitUntil(
      { what: "little validity", timeoutMs: 20_000 },
      async () => endMs - monotonicMs() < 2_500,
    );
    process.kill(watchdog, "SIGCONT");
    await untilGone(beats);
    const marginMs = endMs - lastBeatMs(beats);
    console.log(
      `the watchdog continued late: the last process was alive ${marginMs.toFixed(0)} ms before validity ended`,
    );
    expect(marginMs).toBeGreaterThan(0);
    await Promise.all(servers.map((each) => each.thaw()));
    run.signal("SIGCONT");
    expect(await run.exited).toBe(76);
  });

  test("does not start the command without a watchdog", async ({ cli, redises, folder }) => {
    const servers = await redises(1, { server });
    await initServers(servers);
    const [redis] = servers;
    // Inside the package, so that Node finds the dependencies.
    const cache = join(dirname(dirname(dirname(MAIN))), ".cache");
    mkdirSync(cache, { recursive: true });
    const copy = mkdtempSync(join(cache, "without-watchdog-"));
    try {
      cpSync(dirname(dirname(MAIN)), join(copy, "dist"), { recursive: true });
      writeFileSync(join(copy, "dist", "operator", "cli", "run", "watchdog-process.js"), "process.exit(1);");
      writeFileSync(join(copy, "package.json"), '{ "type": "module" }');
      const ran = join(folder, "ran");
      const main = join(copy, "dist", "operator", "cli", "main.js");
      const run = cli(["run", "--backend", redis?.url ?? "", "--key", "k", "--", "touch", ran], { main });
      expect(await run.exited).toBe(70);
      expect(run.stderr()).toMatch(/^quorum-lock: the watchdog could not be restarted[^\n]*\n$/);
      expect(existsSync(ran)).toBe(false);
      expect(await redis?.cli("EXISTS", "ql:{:k}:l")).toBe(0);
    } finally {
      rmSync(copy, { recursive: true });
    }
  });

  test("ends the command with 70 when every watchdog is killed", async ({ cli, redises, folder }) => {
    const servers = await redises(3, { server });
    await initServers(servers);
    const beats = join(folder, "beats");
    const run = cli(runArgs(servers, "--key k --ttl 3s", jobArgv(beats)));
    await untilAlive(beats, 1, run.stderr);
    const killed = new Set<number>();
    await waitUntil({ what: "four watchdogs killed", timeoutMs: 30_000, detail: run.stderr }, async () => {
      const watchdog = run.watchdogPid();
      process.kill(watchdog, "SIGKILL");
      return killed.add(watchdog).size === 4;
    });
    expect(await run.exited).toBe(70);
    expect(run.stderr()).toMatch(/^quorum-lock: the watchdog could not be restarted.*\n$/);
    expect(beatsIn(beats).some(({ pid }) => isAlive(pid))).toBe(false);
    expect(await servers[0]?.cli("EXISTS", "ql:{:k}:l")).toBe(0);
  });
});
