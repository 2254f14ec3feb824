// `quorum-lock run --min-hold`, `--permits` and `--leader`.
import { expect } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { respCall } from "../../support/servers/resp-call.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { backendsOf, beatsIn, runArgs, test } from "./running-cli.js";

const PRINT_ENV = 'echo "$QUORUM_LOCK_PERMIT $QUORUM_LOCK_KEY"';

await describeWithServer("redis-7", "quorum-lock run for several hosts", (server) => {
  test("runs a job once within its minimum hold, and fails a retry after a failed run", async ({
    cli,
    redises,
  }) => {
    const servers = await redises(3, { server });
    await initServers(servers);
    const run = async (key: string, command: readonly string[]): Promise<string> => {
      const host = cli(runArgs(servers, `--key ${key} --min-hold 10m`, command));
      return `${await host.exited} ${host.stdout()}${host.stderr()}`.trim();
    };

    const report = (): Promise<string> => run("report", ["echo", "ran"]);
    expect((await Promise.all([report(), report(), report()])).sort()).toEqual(["0", "0", "0 ran"]);
    expect(await report()).toBe("0");

    expect(await run("billing", ["false"])).toMatch(/^1\b/);
    expect(await run("billing", ["echo", "ran"])).toMatch(/^65 .*the command was not started/);
  });

  test("lets as many commands run at once as there are permits", async ({ cli, redises }) => {
    const servers = await redises(3, { server });
    await initServers(servers);
    const run = (wait: string, command: string) =>
      cli(runArgs(servers, `--key k --permits 2 --wait ${wait}`, ["sh", "-c", command]));
    const two = [run("20s", `${PRINT_ENV}; sleep 30`), run("20s", `${PRINT_ENV}; sleep 30`)];
    const reported = (): string[] => two.map((each) => each.stdout()).sort();
    await waitUntil({ what: "both run", timeoutMs: 60_000 }, async () =>
      reported().every((text) => text !== ""),
    );
    expect(reported()).toEqual(["1 k#permit-1\n", "2 k#permit-2\n"]);
    const third = run("1s", "true");
    expect(await third.exited).toBe(75);
    expect(third.stderr()).toMatch(
      /lock "k" has no free permit \(limit 2\);.*run quorum-lock list "k#permit-"\n$/,
    );
    const holders = cli(["list", "k#permit-", ...backendsOf(servers)]);
    expect(await holders.exited).toBe(0);
    expect(holders.stdout()).toMatch(/^KEY .*\n(k#permit-[12] +held .*\n){2}$/);
    for (const each of two) each.signal("SIGTERM");
    for (const each of two) expect(await each.exited).toBe(143);
    expect(await run("20s", "exit 7").exited).toBe(7);
  });

  test("restarts the command on re-election, until it is signalled", async ({ startJob }) => {
    const { run, servers, beats } = await startJob({ server, options: "--leader", words: [] });
    const pids = (): ReadonlySet<number> => new Set(beatsIn(beats).map(({ pid }) => pid));
    await Promise.all(servers.map((each) => each.cli("DEL", "ql:{:k}:l")));
    await waitUntil({ what: "it runs again", timeoutMs: 60_000 }, async () => pids().size === 2);
    expect(run.stderr()).toMatch(/lock "k" was revoked[^]*waiting for re-election as leader of "k"/);
    run.signal("SIGTERM");
    expect(await run.exited).toBe(40);
    expect(pids().size).toBe(2);
  });

  test("campaigns without a ticket", async ({ cli, startJob }) => {
    const { servers } = await startJob({ server, options: "--leader", words: [] });
    const [only = expect.fail()] = servers;
    const clients = async (): Promise<number> => String(await only.cli("CLIENT", "LIST")).split("\n").length;
    const scripts = async (): Promise<number> =>
      Number(/cmdstat_evalsha:calls=(\d+)/.exec(String(await only.cli("INFO", "commandstats")))?.[1]);

    const clientsBefore = await clients();
    const candidate = cli(runArgs(servers, "--key k --leader", ["true"]));
    const waiting = { timeoutMs: 60_000, detail: candidate.stderr };
    await waitUntil({ what: "it connects", ...waiting }, async () => (await clients()) > clientsBefore);
    const before = await scripts();
    await waitUntil({ what: "it polls", ...waiting }, async () => (await scripts()) > before + 12);
    expect(Number(await only.cli("ZCARD", "ql:{:k}:w"))).toBe(0);
    candidate.signal("SIGTERM");
    await candidate.exited;
  });

  test("ends at SIGHUP while it waits to lead again", async ({ cli, startJob }) => {
    const { run, servers } = await startJob({ server, options: "--leader", words: [] });
    const next = cli(runArgs(servers, "--key k --wait 60s", ["sh", "-c", "echo leads; exec sleep 60"]));
    await waitUntil({ what: "the next one waits", timeoutMs: 60_000, detail: next.stderr }, async () => {
      const waiting = await Promise.all(servers.map((each) => each.cli("ZCARD", "ql:{:k}:w")));
      return waiting.every((tickets) => Number(tickets) === 1);
    });
    const forced = cli(["release", "k", "--force", "--yes", ...backendsOf(servers)]);
    expect(await forced.exited).toBe(0);
    await waitUntil({ what: "the next one leads", timeoutMs: 60_000, detail: next.stderr }, async () =>
      [run.stderr().includes("waiting for re-election"), next.stdout() === "leads\n"].every(Boolean),
    );
    run.signal("SIGHUP");
    expect(await run.exited).toBe(129);
    next.signal("SIGTERM");
    expect(await next.exited).toBe(143);
  });

  test("gives up leading once the servers want another password", async ({ startJob }) => {
    const { run, servers } = await startJob({ server, options: "--leader", words: [] });
    for (const each of servers) {
      await each.cli("CONFIG", "SET", "requirepass", "another");
      await respCall({ port: each.port, timeoutMs: 5_000, auth: ["another"] }, [
        "CLIENT",
        "KILL",
        "TYPE",
        "normal",
      ]);
    }
    expect(await run.exited).toBe(69);
    expect(run.stderr()).toMatch(
      /waiting for re-election as leader of "k"[^]*Check the username and password/,
    );
  });

  test.for([
    [["--permits", "0"], "--permits must be"],
    [["--permits", "2", "--leader"], "--permits and --leader cannot be combined"],
    [["--permits", "2", "--key", "another"], "--permits takes only one --key"],
    [["--leader", "--wait", "1s"], "--leader and --wait cannot be combined"],
  ] as const)("refuses %j", async ([options, text], { cli }) => {
    const run = cli(["run", "--backend", "redis://127.0.0.1:1", "--key", "k", ...options, "--", "true"]);
    expect(await run.exited).toBe(64);
    expect(run.stderr()).toContain(text);
  });
});
