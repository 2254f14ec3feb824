// `quorum-lock run` when servers or quorum-lock itself die: the command must be gone before its lock expires.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { expect } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import {
  beatsIn,
  expectGoneInTime,
  jobArgv,
  monotonicMs,
  runArgs,
  test,
  untilAlive,
  untilGone,
  validityEndMs,
} from "./running-cli.js";

/** Root without the right to signal other users' processes, as under `sudo`. */
const WITHOUT_KILL = ["setpriv", "--bounding-set", "-kill"];
const canDropKill =
  process.getuid?.() === 0 && spawnSync("setpriv", [...WITHOUT_KILL.slice(1), "true"]).status === 0;

await describeWithServer("redis-7", "quorum-lock run under faults", (server) => {
  test.skipIf(!canDropKill)(
    "leaves the key locked when it cannot end a process of the command (needs root and setpriv)",
    async ({ cli, redises }) => {
      const servers = await redises(1, { server });
      await initServers(servers);
      const stays = "setpriv --reuid 12345 --clear-groups sleep 60 & echo $!";
      const optionsOf = { plain: "", permit: "--permits 1" };
      const runs = Object.entries(optionsOf).map(([key, options]) => {
        const all = `--key ${key} --ttl 20s --kill-grace 0s ${options}`.trim();
        return { key, run: cli(runArgs(servers, all, ["sh", "-c", stays]), { through: WITHOUT_KILL }) };
      });
      const left = /could not be killed.*stays locked until its 20s TTL expires/;
      for (const { key, run } of runs) {
        await waitUntil({ what: `the end of ${key}`, timeoutMs: 60_000 }, async () =>
          left.test(run.stderr()),
        );
        // The surviving process holds the output pipe open, so the run only appears to finish once that
        // process is gone.
        process.kill(Number(run.stdout()), "SIGKILL");
        await run.exited;
        expect(await servers[0]?.cli("KEYS", `*${key}*:l`), key).not.toEqual([]);
      }
    },
  );

  test("finishes its job when two of five servers are killed", async ({ cli, redises, folder }) => {
    const servers = await redises(5, { server });
    await initServers(servers);
    const beats = join(folder, "beats");
    const run = cli(runArgs(servers, "--key k --ttl 5s", jobArgv(beats, "for=7000")));
    await untilAlive(beats, 1, run.stderr);
    await Promise.all(servers.slice(0, 2).map((each) => each.kill()));
    expect(await run.exited).toBe(0);
    for (const { port } of servers.slice(0, 2))
      expect(run.stderr()).toContain(`${port} is not granting locks`);
    const all = beatsIn(beats).map(({ ms }) => ms);
    expect(Math.max(...all) - Math.min(...all)).toBeGreaterThan(6_000);
  });

  test("reports a server that has lost its data before the command starts", async ({ cli, redises }) => {
    const servers = await redises(3, { server });
    await initServers(servers);
    await servers[0]?.cli("FLUSHALL");
    const run = cli(runArgs(servers, "--key k", ["sleep", "1"]));
    expect(await run.exited).toBe(0);
    expect(run.stderr()).toContain(`${servers[0]?.port} is quarantined`);
  });

  test("ends the command in time when three of five servers are killed, and says why", async ({
    startJob,
  }) => {
    const { run, servers, beats } = await startJob({ server, servers: 5 });
    await Promise.all(servers.slice(0, 3).map((each) => each.kill()));
    expect(await run.exited).toBe(76);
    expectGoneInTime("three of five servers killed", run, beats);
    const [early, line] = run.lines().slice(-2);
    expect(early).toMatch(/no quorum, so locking has stopped/);
    expect(line).toMatch(/no quorum to renew lock "k"/);
    for (const each of servers.slice(0, 3)) expect(line).toMatch(new RegExp(`127.0.0.1:${each.port}\\b`));
    // SIGTERM comes first. On a busy machine the watchdog sends one, too.
    expect(run.stdout()).toMatch(/^(SIGTERM\n)+$/);
  });

  test("ends the command in time when quorum-lock is killed", async ({ startJob }) => {
    const { run, servers, beats } = await startJob({ server });
    run.signal("SIGKILL");
    await untilGone(beats);
    expectGoneInTime("quorum-lock killed with -9", run, beats);
    expect(await run.exited).toBe(-1);
    expect(run.lines().join()).toMatch(
      /quorum-lock itself was killed.*key "k" stays locked until its 3s TTL expires/,
    );
    expect(Number(await servers[0]?.cli("PTTL", "ql:{:k}:l"))).toBeGreaterThan(0);
  });

  test("ends the command in time when quorum-lock is killed while it is ending the command", async ({
    startJob,
  }) => {
    const { run, servers, beats } = await startJob({ server, options: "--kill-grace 1s" });
    // Without extensions, less validity is left than a whole grace.
    await Promise.all(servers.map((each) => each.freeze()));
    await waitUntil(
      { what: "validity nearly over", timeoutMs: 10_000 },
      async () => validityEndMs(run) - monotonicMs() < 1_150,
    );
    run.signal("SIGKILL");
    await untilGone(beats);
    expectGoneInTime("quorum-lock killed with -9 while it ended the command", run, beats);
    await Promise.all(servers.map((each) => each.thaw()));
  });

  test("ends the command in time when quorum-lock is stopped (SIGSTOP)", async ({ startJob }) => {
    const { run, beats } = await startJob({ server });
    run.signal("SIGSTOP");
    await untilGone(beats);
    expectGoneInTime("quorum-lock stopped", run, beats);
    run.signal("SIGCONT");
    expect(await run.exited).toBe(76);
    expect(run.lines().join()).toMatch(/could not be renewed in time: quorum-lock was stalled/);
  });

  test("ends the command when the lock is released by force", async ({ startJob }) => {
    const { run, servers } = await startJob({ server, words: [] });
    await Promise.all(servers.map((each) => each.cli("DEL", "ql:{:k}:l")));
    expect(await run.exited).toBe(76);
    expect(run.stderr()).toMatch(/lock "k" was revoked: it is gone from a majority of backends/);
  });
});

await describeWithServer("redis-6", "quorum-lock run on servers that are too old", (server) => {
  test("names as many of them as make a lock impossible", async ({ cli, redises }) => {
    const servers = await redises(3, { server });
    // Debian no longer has Redis 5, whose scripts lack this function.
    for (const each of servers) await each.cli("EVAL", "redis.setresp = nil", 0);
    const run = cli(runArgs(servers, "--key k --wait 5s", ["true"]));
    expect(await run.exited).toBe(69);
    const reason = "the server is too old: upgrade to Redis 6 or later, or to Valkey";
    const named = servers.filter(({ port }) =>
      new RegExp(`:${port}[^;]* failed \\(${reason}`).test(run.stderr()),
    );
    expect(named.length, run.stderr()).toBeGreaterThanOrEqual(2);
  });
});
