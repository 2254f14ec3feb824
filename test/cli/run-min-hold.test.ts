// `quorum-lock run --min-hold`, as cron starts it on several hosts.
import { expect } from "vitest";
import { describeWithServer } from "../tools/servers/needs.js";
import { waitUntil } from "../tools/servers/wait-until.js";
import { useDeployment } from "./deployment.js";
import { runArgs, test, type RunningCli } from "./running-cli.js";

const endOf = async (run: RunningCli): Promise<string> =>
  `${await run.exited} ${run.stdout()}${run.stderr()}`.trim();

await describeWithServer("redis-7", "quorum-lock run --min-hold", (server) => {
  const { servers } = useDeployment(server);
  /** How long a majority keeps the lock. */
  const leftMs = async (key: string): Promise<number | undefined> =>
    (await Promise.all(servers.map((each) => each.cli("PTTL", `ql:{:${key}}:l`))))
      .map(Number)
      .sort((a, b) => a - b)[1];

  test("runs a command that exits at once on one of three hosts, and not on a late one", async ({ cli }) => {
    const run = () => cli(runArgs(servers, "--key report --min-hold 10m", ["echo", "ran"]));
    expect((await Promise.all([run(), run(), run()].map(endOf))).sort()).toEqual(["0", "0", "0 ran"]);
    expect(await endOf(run())).toBe("0");
  });

  test("waits out a quarantine, and then runs on one of three hosts", async ({ cli, redises }) => {
    const started = await redises(3, { server });
    // Otherwise slow hosts could find servers that have been up for long enough to need no quarantine.
    for (const each of started) await each.cli("FLUSHALL");
    const options = "--key report --min-hold 10m --max-validity 5s";
    const runs = [0, 1, 2].map(() => cli(runArgs(started, options, ["echo", "ran"])));
    expect((await Promise.all(runs.map(endOf))).sort()).toEqual(["0", "0", "0 ran"]);
  });

  test("keeps the hold, and not only its TTL, if the host is killed", async ({ cli }) => {
    const options = "--key killed --ttl 3s --min-hold 10m";
    const first = cli(runArgs(servers, options, ["sh", "-c", "echo ran; exec sleep 60"]));
    await waitUntil(
      { what: "the command", timeoutMs: 60_000, detail: first.stderr },
      async () => first.stdout() !== "",
    );
    first.signal("SIGKILL");
    await first.exited;
    expect(first.stderr()).toContain("its 10m minimum hold has passed");

    expect(await leftMs("killed")).toBeGreaterThan(480_000);
    expect(await endOf(cli(runArgs(servers, options, ["echo", "ran"])))).toBe("0");
  });

  test("passes on a failure, and frees the key for the next period although its TTL is longer", async ({
    cli,
  }) => {
    const run = () => cli(runArgs(servers, "--key next --ttl 10m --min-hold 2s", ["sh", "-c", "exit 7"]));
    expect(await endOf(run())).toBe("7");
    await waitUntil(
      { what: "the end of the hold", timeoutMs: 60_000 },
      async () => (await leftMs("next")) === -2,
    );
    expect(await endOf(run())).toBe("7");
  });

  test("doesn't pass an outage off as a skipped run", async ({ cli }) => {
    const run = cli([
      "run",
      "--backend",
      "redis://127.0.0.1:1",
      "--key",
      "k",
      "--min-hold",
      "4s",
      "--",
      "true",
    ]);
    expect(await endOf(run)).toMatch(/^69 quorum-lock: .*ECONNREFUSED/);
  });

  test.for(["--wait 1s", "--leader", "--permits 2"])("refuses %s", async (other, { cli }) => {
    const run = cli(runArgs(servers, `--key k --min-hold 1m ${other}`, ["true"]));
    expect(await endOf(run)).toMatch(/^64 .*--min-hold and --\w+ cannot be combined/);
  });
});
