/** `npm run bench`, as a process against real servers. */
import { readFileSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";
import { expect, onTestFinished } from "vitest";
import { backendsOf, test as cliTest, type RunningCli } from "../test/integration/cli/running-cli.js";
import { initServers } from "../test/support/init-servers.js";
import { eventually } from "../test/support/kit.js";
import { freePort } from "../test/support/servers/free-port.js";
import { describeWithAllServers, describeWithServer } from "../test/support/servers/needs.js";
import type { RunningRedis } from "../test/support/servers/redis-server.js";
import { startTcpProxy } from "../test/support/servers/tcp-proxy.js";
import { FEATURES } from "./features/catalog.mjs";
import { LIBRARIES } from "./libraries.mjs";

const main = fileURLToPath(new URL("./run.mjs", import.meta.url));
const RESULTS = new URL("./results.json", import.meta.url);
const saved = () => readFileSync(RESULTS, "utf8");
const PASSWORD = "s3cr3t-Zq";

type Three = [RunningRedis, RunningRedis, RunningRedis];
interface Fixtures {
  /** `options` are separated by spaces. */
  bench: (servers: readonly RunningRedis[], options: string, env?: Record<string, string>) => RunningCli;
  inService: Three;
}

const test = cliTest.extend<Fixtures>({
  bench: async ({ cli }, use) => {
    const runs: RunningCli[] = [];
    await use((servers, options, env = {}) => {
      const run = cli([...backendsOf(servers), ...options.split(" ")], { main, env });
      runs.push(run);
      return run;
    });
    for (const run of runs) expect(run.stdout() + run.stderr()).not.toContain(PASSWORD);
  },
  inService: async ({ redises }, use) => {
    const servers = await redises(3, { password: PASSWORD });
    await initServers(servers);
    await use(servers as Three);
  },
});

async function reportOf(run: RunningCli, exitCode = 0) {
  expect(await run.exited, run.stderr()).toBe(exitCode);
  return JSON.parse(run.stdout());
}

async function expectError(run: RunningCli, text: string): Promise<void> {
  expect(await run.exited, run.stderr()).toBe(2);
  expect(run.stderr()).toContain(text);
}

async function keysOn(servers: readonly RunningRedis[], pattern = "*"): Promise<string[]> {
  return (await Promise.all(servers.map((server) => server.cli("KEYS", pattern)))).flat() as string[];
}

function untilGranted(run: RunningCli, count = 1): Promise<number> {
  return eventually(`${count} locks`, async () => grantedBy(run) >= count);
}

function grantedBy(run: RunningCli): number {
  return Number([...run.stderr().matchAll(/(\d+) granted/g)].at(-1)?.[1] ?? 0);
}

test.for([
  ["--rate 0", "--rate must be an integer from 1"],
  ["--duration 10", "with a unit"],
  ["--duration 1h", "to 10m"],
  ["--rate 5 --callers 5", "omitted with --callers"],
  ["--rate 5 --save", "--save must be omitted"],
  ["latency --quick --save", "without --quick"],
  ["--rate 5 --svg nowhere/wait.svg", "a folder that exists"],
  ["--json", "used with --backend"],
  ["--backend memory:", "no server to measure"],
  [`--bakend=redis://:${PASSWORD}@a`, "--bakend"],
  [`--backend redis://a user:${PASSWORD}@b`, "its own --backend"],
  [`--backend rdis://:${PASSWORD}@a`, "INVALID_CONFIG"],
] as const)("rejects %s", ([options, text], { bench }) => expectError(bench([], options), text));

await describeWithServer("redis-7", "on Redis", () => {
  test("measures the servers in the environment, on keys of its own", async ({
    bench,
    inService,
    folder,
  }) => {
    const before = await keysOn(inService);
    const env = {
      QUORUM_LOCK_BACKENDS: inService.map(({ url }) => url).join(),
      QUORUM_LOCK_FAN_OUT: "all",
      INIT_CWD: folder,
    };
    const report = await reportOf(bench([], "--callers 8 --keys 2 --duration 1s --json --svg wait.svg", env));

    expect(report).toMatchObject({ refused: 0, lost: 0, overlaps: 0, staleTokens: 0 });
    expect(report.servers).toHaveLength(3);
    for (const { latencyMs } of report.servers) expect(latencyMs.p50).toBeGreaterThan(0);
    expect(readFileSync(join(folder, "wait.svg"), "utf8")).toContain(`>${report.waitMs.p50}<`);
    expect((await keysOn(inService)).filter((key) => !key.includes(report.keyPrefix))).toEqual(before);
  });

  test("shows the rate of a load that is served, however long the last locks are held", async ({
    bench,
    inService,
  }) => {
    const report = await reportOf(bench(inService, "--rate 50 --duration 3s --hold 3s --keys 100000 --json"));
    expect(report.locksPerSecond).toBeGreaterThan(40);
    expect(report).toMatchObject({ granted: 150, seconds: 3 });
  });

  test("doesn't count a backlog that is served later towards the rate", async ({ bench, inService }) => {
    const report = await reportOf(bench(inService, "--rate 10 --duration 1s --hold 300ms --keys 1 --json"));
    expect(report.locksPerSecond).toBeLessThanOrEqual(4);
    expect(report.grantedLate).toBeGreaterThan(0);
  });

  test("counts waits from the schedule, even if the harness stalls", async ({ bench, inService }) => {
    const run = bench(inService, "--rate 100 --keys 100000 --duration 4s --json");
    await untilGranted(run);
    run.signal("SIGSTOP");
    await sleep(3_000);
    run.signal("SIGCONT");
    expect((await reportOf(run)).waitMs.p90).toBeGreaterThan(2_000);
  });

  test("says that the host was the bottleneck of a load that its process can't make", async ({
    bench,
    inService,
  }) => {
    const load = "--callers 1000 --keys 100000 --hold 0 --duration 2s";
    expect((await reportOf(bench(inService, `${load} --json`))).host.isBottleneck).toBe(true);

    const run = bench(inService, load);
    expect(await run.exited, run.stderr()).toBe(0);
    expect(run.stdout()).toMatch(/This host was the bottleneck.*Lower the load/s);
  });

  test("doesn't blame the host at a light load", async ({ bench, inService }) => {
    const run = bench(inService, "--rate 20 --duration 2s");
    expect(await run.exited, run.stderr()).toBe(0);
    expect(run.stdout()).toMatch(/This process +busy \d+% of the time/);
    expect(run.stdout()).toMatch(/Its CPU time +[\d.]+ ms per lock/);
    expect(run.stdout()).not.toContain("bottleneck");
  });

  test("doesn't blame the host if a slow server limits the rate", async ({ bench, redises }) => {
    const [server = expect.fail()] = await redises(1);
    const proxy = await startTcpProxy({ targetPort: server.port });
    onTestFinished(() => proxy.close());
    const url = `redis://127.0.0.1:${proxy.port}`;
    await initServers([url]);
    proxy.delayMs = 100;

    const load = "--callers 100 --keys 100000 --hold 0 --duration 2s";
    const report = await reportOf(bench([], `--backend ${url} ${load} --json`));
    expect(report.waitMs.p50).toBeGreaterThan(100);
    expect(report.host.isBottleneck).toBe(false);
    // Waiting for the server takes no CPU time.
    expect(report.host.cpuMsPerLock).toSatisfy((ms: number) => ms > 0 && ms < 100);
  });

  test("keeps calls arriving up to a limit, and leaves no lock after Ctrl-C", async ({
    bench,
    inService,
  }) => {
    const run = bench(inService, "--rate 1000 --keys 5 --hold 10s --duration 1m --json");
    await eventually("a refusal", async () => /[1-9]\d* refused/.test(run.stderr()));
    expect(await keysOn(inService, "*:l")).not.toEqual([]);
    run.signal("SIGINT");
    expect(Object.keys((await reportOf(run, 130)).refusals)).toEqual(["SKIPPED"]);
    expect(await keysOn(inService, "*:l")).toEqual([]);
  });

  test("writes nothing to empty servers", async ({ bench, redises, inService }) => {
    const empty = await redises(1);
    await expectError(bench(empty, "--duration 1s"), "never sets up servers");
    await expectError(bench([...inService.slice(1), ...empty], "--duration 1s"), `${empty[0]?.port}`);
    expect(await keysOn(empty)).toEqual([]);
  });

  test("takes no lock with a partial membership or a wrong port", async ({ bench, inService }) => {
    const others = inService.slice(1);
    const wrongPort = await freePort();
    await expectError(bench(others, "--duration 1s"), "it is set up for");
    await expectError(bench(others, `--backend redis://:${PASSWORD}@127.0.0.1:${wrongPort}`), `${wrongPort}`);
    expect(await keysOn(inService, "*bench*")).toEqual([]);
  });

  test("runs without one server, and counts refusals once a second one dies", async ({
    bench,
    inService,
  }) => {
    await inService[0].kill();
    const run = bench(inService, "--duration 1m --json", { QUORUM_LOCK_WAIT: "0" });
    await untilGranted(run);
    await inService[1].kill();
    await eventually("100 refusals", async () => /\d{3} refused/.test(run.stderr()));
    run.signal("SIGINT");

    const report = await reportOf(run, 130);
    expect(run.stderr()).toContain("continuing with the other servers");
    expect(report.refusals).toHaveProperty("NO_QUORUM");
    expect(report.servers[0]).toMatchObject({ samples: 0, latencyMs: { p50: null } });
    await expectError(bench(inService, "--duration 1s"), "aren't ready");
  });

  test("fails if the servers drop a lock that is held", async ({ bench, inService }) => {
    const run = bench(inService, "--callers 2 --keys 1 --hold 10s --duration 1m");
    await untilGranted(run);
    const locks = await keysOn(inService, "*:l");
    await eventually("a second holder", async () => {
      await Promise.all(inService.map((server) => server.cli("DEL", ...locks)));
      return grantedBy(run) > 1;
    });
    run.signal("SIGINT");
    expect(await run.exited).toBe(1);
    expect(run.stdout()).toMatch(/No holders overlapped +FAILED/);
  });

  test("fails if the servers set a counter back", async ({ bench, inService }) => {
    const run = bench(inService, "--callers 4 --keys 1 --duration 1m");
    await untilGranted(run);
    const [counter = ""] = await keysOn(inService, "*:f");
    // Tokens follow the clock, in microseconds, unless the counter is ahead of it.
    for (const value of [(Date.now() + 3_600_000) * 1_000, 1]) {
      const printed = run.stderr();
      await eventually("further progress", async () => {
        await Promise.all(inService.map((server) => server.cli("SET", counter, value)));
        return run.stderr() !== printed;
      });
    }
    run.signal("SIGINT");
    expect(await run.exited).toBe(1);
    expect(run.stdout()).toMatch(/No holders overlapped +passed\nFencing tokens rose +FAILED/);
  });
});

await describeWithAllServers(
  ["redis-7", "etcd-3.5", "memcached-1.6.38", "postgres", "mariadb"],
  "on its own servers",
  () => {
    test("times a key in calls of each size, and saves no results without --save", async ({ bench }) => {
      const before = saved();
      const run = bench([], "manyKeys --quick");
      expect(await run.exited, run.stderr()).toBe(0);
      expect(run.stdout().match(/^.+ (quorum-lock|redlock)( +[\d,.]+){3} *$/gm)).toHaveLength(4);
      expect(saved()).toBe(before);
    });

    test("times every feature at both sizes, beside its alternative", async ({ bench }) => {
      const run = bench([], "features --quick");
      expect(await run.exited, run.stderr()).toBe(0);
      const rows = run.stdout().match(/^.+ [\d,]+ and [\d,]+ .+( +[\d,.]+){4} *$/gm) ?? [];
      expect(rows.map((row) => row.split("  ")[0])).toEqual(Object.keys(FEATURES));
    });

    test("measures every library over the network", async ({ bench }) => {
      const run = bench([], "network --quick");
      expect(await run.exited, run.stderr()).toBe(0);
      const rows = [...run.stdout().matchAll(/^1 +(\S+) +([\d.]+)/gm)];
      expect(rows.map(([, library]) => library)).toEqual(LIBRARIES);
    });

    test("prints a run on a busy machine, but refuses to save it", async ({ bench }) => {
      const before = saved();
      const hogs = cpus().map(() => new Worker("for (;;);", { eval: true }));
      const stopHogs = () => Promise.all(hogs.map((hog) => hog.terminate()));
      onTestFinished(async () => {
        await stopHogs();
        if (saved() !== before) writeFileSync(RESULTS, before);
      });

      const run = bench([], "guards --save");
      await eventually("a warning", async () => run.stderr().includes("the machine is busy"));
      await stopHogs();
      expect(await run.exited, run.stderr()).toBe(1);
      expect(run.stdout()).toMatch(/redisGuard.*too noisy.*other programs used/s);
      expect(saved()).toBe(before);
    });

    test("compares a mixed quorum, a busy key and a hung server by default", async ({ bench }) => {
      const run = bench([], "--quick");
      expect(await run.exited, run.stderr()).toBe(0);
      for (const row of [
        /^32 +bare majority lock +\d/m,
        /^32 +redlock +\d/m,
        /^Mutex .* quorum-lock +\d/m,
        /^Mutex among free keys +mixed quorum .* bare majority lock +\d/m,
        /One of three Redis servers hangs\n.*\n1 +quorum-lock +\d/,
      ])
        expect(run.stdout()).toMatch(row);
    });
  },
);
