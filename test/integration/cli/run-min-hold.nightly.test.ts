// `quorum-lock run --min-hold`, as cron starts it on several hosts. `run-shared.slow.test.ts` has the
// plain case.
import { expect } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { OTHER, useDeployment } from "./deployment.js";
import { backendsOf, MAIN, runArgs, test, type RunningCli } from "./running-cli.js";

const endOf = async (run: RunningCli): Promise<string> =>
  `${await run.exited} ${run.stdout()}${run.stderr()}`.trim();

const FAILED_BEFORE =
  /^65 quorum-lock: the last run of .* failed or was stopped.* the command was not started/;

function started(run: RunningCli): Promise<unknown> {
  return waitUntil(
    { what: "the command", timeoutMs: 60_000, detail: run.stderr },
    async () => run.stdout() !== "",
  );
}

await describeWithServer("redis-7", "quorum-lock run --min-hold", (server) => {
  const { servers } = useDeployment(server);
  /** How long a majority keeps the lock. */
  const leftMs = async (key: string): Promise<number | undefined> =>
    (await Promise.all(servers.map((each) => each.cli("PTTL", `ql:{:${key}}:l`))))
      .map(Number)
      .sort((a, b) => a - b)[1];

  test("shows an operator which job is running, and where", async ({ cli }) => {
    const run = (key: string, command: readonly string[]) =>
      cli(runArgs(servers, `--key shown:${key} --min-hold 10m --label job-${key}`, command));
    await Promise.all([run("a", ["true"]).exited, run("c", ["false"]).exited]);
    await started(run("b", ["sh", "-c", "echo started; exec sleep 300"]));
    const backends = servers.flatMap(({ url }) => ["--backend", url]);

    const listed = await endOf(cli(["list", ...backends]));
    expect(listed).toMatch(/shown:a +finished +job-a on \S+:\d+/);
    expect(listed).toMatch(/shown:b +running +job-b on \S+:\d+/);
    expect(listed).toMatch(/shown:c +failed/);
    expect(listed).not.toContain("quorum-lock#run");
    const inspected = await endOf(cli(["inspect", "shown:a", ...backends]));
    expect(inspected.replaceAll("\n", " ")).toMatch(/held by job-a on \S+:\d+ .*its job has finished/);
  });

  test("doesn't claim to know whether a callback is still running", async ({ cli }) => {
    const backends = servers.flatMap(({ url }) => ["--backend", url]);
    const owner = `${OTHER}~600000+600000:web|${Date.now()}000`;
    for (const each of servers) {
      await each.cli("SET", "ql:{:callback}:l", owner, "PX", 600_000);
      await each.cli("SET", "ql:{:callback}:f", owner.split("|")[1] ?? "", "PX", 600_000);
    }
    const shown = async (...args: readonly string[]): Promise<string> =>
      (await endOf(cli([...args, ...backends]))).replaceAll("\n", " ");

    const doubt = "in its minimum hold, and we don't know whether its job is still running";
    expect(await shown("list", "callback")).toMatch(new RegExp(`callback +min-hold +web .*${doubt}`));
    expect(await shown("inspect", "callback")).toContain(doubt);
    expect(await shown("inspect", "callback", "--json")).toMatch(/"job": ?"unknown"/);
    expect(await shown("release", "callback", "--force")).toMatch(
      new RegExp(`${doubt}.*does not stop the holder.* detached`),
    );
  });

  test("fails on servers that may have lost a hold, and says when it will work", async ({ cli, redises }) => {
    const three = await redises(3, { server });
    const ended = await endOf(cli(runArgs(three, "--key report --min-hold 10m", ["echo", "ran"])));
    expect(ended).toMatch(
      /^69 quorum-lock: lock "report" is unavailable for (9m\d+s|10m): .*failover.*never after a restart.*init --assume-new/s,
    );
  });

  test("runs once after a missed init has been made up for", async ({ cli, redises }) => {
    const three = await redises(3, { server });
    const settings = [...backendsOf(three), "--max-validity", "2s"];
    const command = async (...args: readonly string[]): Promise<string> =>
      (await endOf(cli([args[0] ?? "", ...settings, ...args.slice(1)]))).replace(/\s+/g, " ");
    const job = (): Promise<string> =>
      command("run", "--key", "report", "--min-hold", "1h", "--", "echo", "ran");
    expect(await command("run", "--key", "first", "--", "true")).toMatch(/^0/);
    expect(await command("check")).toMatch(
      /^0 .*lock data only goes back \d+s.*never after a restart.*--assume-new/,
    );
    expect(await command("init")).toMatch(/^0 nothing was changed.*never after a restart.*--assume-new/);
    expect(await command("init", "--assume-new")).toMatch(
      /^64 .*replace other servers.*a job can run twice.*--yes/,
    );
    expect(await job()).toMatch(/^69 /);

    expect(await command("init", "--assume-new", "--yes")).toMatch(/^0 jobs with a minimum hold can run/);
    expect(await command("check")).not.toContain("only goes back");
    expect([await job(), await job()].map((ended) => ended.trim())).toEqual(["0 ran", "0"]);

    await three[2]?.stop();
    const refused = await command("init", "--assume-new", "--yes");
    expect(refused).toMatch(
      new RegExp(`^69 .*nothing was changed, because every backend must reply: \\S+${three[2]?.port}`),
    );
    expect(refused).not.toMatch(/\(bootstrap\)|not waited for/);
  });

  test("skips, or reports a failed run, while only one server still has the hold", async ({
    cli,
    redises,
  }) => {
    const three = await redises(3, { server });
    await initServers(three);
    const run = (command: string) => endOf(cli(runArgs(three, `--key ${command} --min-hold 10m`, [command])));
    expect([await run("true"), await run("false")]).toEqual(["0", "1"]);

    for (const each of three.slice(1)) await each.restart("lost");
    expect([await run("true"), await run("false")]).toEqual(["0", expect.stringMatching(FAILED_BEFORE)]);
  });

  test.for([
    ["fails", "", "exit 7"],
    ["times out", "--timeout 100ms", "exec sleep 60"],
    ["leaves a process that has to be terminated", "--timeout 2s", "sleep 60 &"],
    ["is asked to stop, and exits with 0", "", "trap 'exit 0' TERM; echo stop me; sleep 60 & wait"],
  ] as const)("doesn't let a retry succeed after a run that %s", async ([how, more, script], { cli }) => {
    const options = `--key ${how.replaceAll(/\W/g, "-")} --min-hold 10m ${more}`.trim();
    const first = cli(runArgs(servers, options, ["sh", "-c", script]));
    if (script.includes("stop me")) await started(first).then(() => first.signal("SIGTERM"));
    await first.exited;

    const retries = [1, 2].map(() => endOf(cli(runArgs(servers, options, ["echo", "ran"]))));
    expect(await Promise.all(retries)).toEqual(retries.map(() => expect.stringMatching(FAILED_BEFORE)));
  });

  test.for([
    ["is asked to stop", "", "SIGTERM", FAILED_BEFORE],
    ["gets Ctrl-C", "", "SIGINT", FAILED_BEFORE],
    ["has timed out", "--timeout 1s --kill-grace 7s", undefined, FAILED_BEFORE],
    ["gets SIGHUP", "--ttl 5s", "SIGHUP", /^0$/],
  ] as const)(
    "tells a retry the truth while a run that %s goes on",
    async ([how, more, signal, end], { cli }) => {
      const key = how.replaceAll(/\W/g, "_");
      const options = `--key ${key} --min-hold 10m ${more}`.trim();
      const script =
        "trap 'echo signalled' TERM INT HUP; echo started; while :; do sleep 0.1; done 2> /dev/null";
      const first = cli(runArgs(servers, options, ["sh", "-c", script]));
      await started(first);
      if (signal !== undefined) first.signal(signal);
      await waitUntil({ what: "the signal", timeoutMs: 60_000 }, async () =>
        first.stdout().includes("signalled"),
      );

      const retry = await endOf(cli(runArgs(servers, options, ["echo", "ran"])));
      expect(retry).toMatch(end);
      if (end === FAILED_BEFORE) expect(retry).toMatch(/may still be running.*first check.*release --force/);
      expect(await leftMs(key)).toBeGreaterThan(480_000);
    },
  );

  test("fails a retry while a run is terminating what its command has left", async ({ cli }) => {
    const options = "--key lingering --min-hold 10m --timeout 1s --kill-grace 7s";
    const script = "(trap 'echo signalled' TERM; while :; do sleep 0.1; done 2> /dev/null) &";
    const first = cli(runArgs(servers, options, ["sh", "-c", script]));
    await started(first);
    expect(await endOf(cli(["inspect", "lingering", ...backendsOf(servers)]))).toMatch(/job\s+has\s+failed/);
    expect(await first.exited).toBe(74);
  });

  test.for(["--min-hold 10m", "--wait 0s", "--permits 1 --wait 1s"])(
    "fails inside a run with the same key and %s, and says why",
    async (more, { cli }) => {
      const options = `--key own${more.replaceAll(/\W/g, "_")} ${more}`;
      const inner = [process.execPath, MAIN, ...runArgs(servers, options, ["echo", "ran"])];
      expect(await endOf(cli(runArgs(servers, options, inner)))).toMatch(
        /^75 .*held by the quorum-lock run that started this process/,
      );
    },
  );

  test("skips in silence beside a live run, and under a hold that records no run", async ({ cli }) => {
    await started(
      cli(runArgs(servers, "--key live --ttl 5s --min-hold 10m", ["sh", "-c", "echo ran; exec sleep 60"])),
    );
    for (const each of servers)
      await each.cli("SET", "ql:{:older}:l", `${OTHER}~600000:web|${Date.now()}000`, "PX", 600_000);

    for (const key of ["live", "older"])
      expect(await endOf(cli(runArgs(servers, `--key ${key} --min-hold 10m`, ["echo", "ran"])))).toBe("0");
  });

  test("warns if the key has been held for much longer than the hold", async ({ cli }) => {
    for (const each of servers)
      await each.cli("SET", "ql:{:stuck}:l", `${OTHER}:web|${Date.now() - 3_600_000}000`, "PX", 30_000);
    expect(await endOf(cli(runArgs(servers, "--key stuck --min-hold 5m", ["echo", "ran"])))).toMatch(
      /^0 quorum-lock: skipped, because lock "stuck" has been held for 1h/,
    );
  });

  test("keeps the hold if the host is killed, and fails a retry that comes at once", async ({ cli }) => {
    const options = "--key killed --ttl 3s --min-hold 10m";
    const first = cli(runArgs(servers, options, ["sh", "-c", "echo ran; exec sleep 60"]));
    await started(first);
    first.signal("SIGKILL");
    await first.exited;
    expect(first.stderr()).toContain("its 10m minimum hold has passed");

    expect(await leftMs("killed")).toBeGreaterThan(480_000);
    expect(await endOf(cli(runArgs(servers, options, ["echo", "ran"])))).toMatch(FAILED_BEFORE);
  });

  test("exits with the code of a signal that ends its wait for a renewal", async ({ cli }) => {
    const options = "--key waited --min-hold 10m";
    const first = cli(runArgs(servers, options, ["sh", "-c", "echo ran; exec sleep 60"]));
    await started(first);
    first.signal("SIGKILL");

    const retry = cli(runArgs(servers, `${options} --log-level debug`, ["echo", "ran"]));
    await waitUntil({ what: "the refusal", timeoutMs: 60_000, detail: retry.stderr }, async () =>
      retry.stderr().includes("acquireFailed"),
    );
    retry.signal("SIGTERM");
    expect([await retry.exited, retry.stdout()]).toEqual([143, ""]);
  });

  test("refuses several keys, and waits for the second in the form that it advises", async ({ cli }) => {
    expect(await endOf(cli(runArgs(servers, "--key a --key b --min-hold 1m", ["true"])))).toMatch(
      /^64 .*takes only one --key.* run --key JOB --min-hold 5m -- quorum-lock run --key OTHER --wait/,
    );

    const nested = (job: string, wait: string) => {
      const inner = [
        process.execPath,
        MAIN,
        ...runArgs(servers, `--key orders --wait ${wait}`, ["echo", "ran"]),
      ];
      return cli(runArgs(servers, `--key ${job} --key ${job} --min-hold 10m`, inner));
    };
    const other = cli(runArgs(servers, "--key orders", ["sh", "-c", "echo started; exec sleep 300"]));
    await started(other);
    const patient = nested("patient", "1m");
    expect(await endOf(nested("impatient", "0s"))).toMatch(/^75 .*"orders"/);
    expect(await endOf(nested("impatient", "0s"))).toMatch(FAILED_BEFORE);

    other.signal("SIGTERM");
    expect(await endOf(patient)).toBe("0 ran");
    expect(await endOf(nested("patient", "1m"))).toBe("0");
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
