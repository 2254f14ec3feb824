// Secrets and control characters stay out of the output and the process list.
import { execFileSync } from "node:child_process";
import { expect } from "vitest";
import { describeWithServer } from "../../support/servers/needs.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { useDeployment } from "./deployment.js";
import { cliInTerminal } from "./in-terminal.js";
import { MAIN, test } from "./running-cli.js";

const SECRET = "s3cr3t-Zq";
const ODD = "a\u001b[2J\u007f\u009b\u202e\u2066\u2028z";
const UNSEEN = /(?!\n)[\p{Cc}\p{Cf}\p{Zl}]/u;

test("config hides a login without a password, which may be the password", async ({ cli }) => {
  const urls = [
    "redis://S@a",
    "rediss+sentinel://S:@b/g",
    "postgres://S@c/d",
    "mysql://S@e/f",
    "mongodb://S@g",
  ];
  const backends = urls.flatMap((url) => ["--backend", url.replace("S", SECRET)]);
  for (const format of [[], ["--json"]]) {
    const run = cli(["config", ...format, ...backends]);
    expect([await run.exited, run.stdout()]).toEqual([0, expect.stringContaining("backends[4].user")]);
    expect(run.stdout() + run.stderr()).not.toContain(SECRET);
  }
});

/** The command lines of a process and its descendants. */
function commandLines(root: number): readonly string[] {
  const rows = execFileSync("ps", ["-A", "-ww", "-o", "pid=,ppid=,args="], { encoding: "utf8" })
    .split("\n")
    .map((line) => line.trim().split(/\s+/));
  const under = (pid: string | undefined): readonly string[] => [
    ...rows.filter(([each]) => each === pid).map((row) => row.slice(2).join(" ")),
    ...rows.filter(([, parent]) => parent === pid).flatMap(([child]) => under(child)),
  ];
  return under(`${root}`);
}

await describeWithServer("redis-7", "leaks", (server) => {
  const { backends, hold } = useDeployment(server);

  test("no process of a nested run keeps a password in the process list", async ({ cli, redises }) => {
    const [redis] = await redises(1, { server });
    await redis?.cli("CONFIG", "SET", "requirepass", SECRET);
    const address = `127.0.0.1:${redis?.port}`;
    const outer = ["--backend", `redis://:${SECRET}@${address}`];
    expect(await cli(["init", ...outer]).exited).toBe(0);

    const inner = [process.execPath, MAIN, "run", `--backend=redis://${address}?password=${SECRET}`];
    const job = ["--key", "inner", "--", "sh", "-c", "echo held; exec sleep 60"];
    // A shell would drop this variable, so the relay starts the command.
    const run = cli(["run", ...outer, "--key", "outer", "--", ...inner, ...job], { env: { "a.b": "c" } });
    await waitUntil(
      { what: "the job", timeoutMs: 60_000, detail: run.stderr },
      async () => run.stdout() !== "",
    );

    const lines = commandLines(run.pid);
    expect(lines.join("\n")).not.toContain(SECRET);
    expect(lines[0]).toContain(`quorum-lock run --backend redis://***@${address} --key outer`);
    // Each run has a watchdog and a relay.
    expect(lines).toHaveLength(7);
    run.signal("SIGTERM");
    await run.exited;
  });

  test("a key is escaped in every output, and --json parses back to it", async ({ cli }) => {
    await hold(cli, ODD);
    const outputOf = async (...args: readonly string[]) => {
      const run = cli(args);
      await run.exited;
      expect(run.stdout() + run.stderr()).toContain("[2J");
      expect(run.stdout() + run.stderr()).not.toMatch(UNSEEN);
      return run;
    };

    const inspected = await outputOf("inspect", ODD, "--json", ...backends);
    expect(JSON.parse(inspected.stdout())).toMatchObject({ key: ODD });
    await outputOf("list", "--json", ...backends);
    await outputOf("config", "--backend", `redis://a?name=${encodeURIComponent(ODD)}`);
    const refused = await outputOf(
      "run",
      ...backends,
      "--key",
      ODD,
      "--wait",
      "0",
      "--log-level",
      "debug",
      "--",
      "true",
    );
    const key = String.raw`a\u001b[2J\u007f\u009b\u202e\u2066\u2028z`;
    expect(refused.log()).toContainEqual(expect.objectContaining({ key }));
  });

  test("a terminal gets our colours, but not the codes in a backend's name", async () => {
    const named = backends.map((each) => each.replace("name=a", `name=${encodeURIComponent(ODD)}`));
    const terminal = cliInTerminal(["inspect", "k", ...named]);
    expect(await terminal.exited).toBe(0);
    expect(terminal.seen()).toContain("\u001b[1m");
    expect(terminal.text()).toContain(String.raw`a\u001b[2J`);
    expect(terminal.text()).not.toMatch(UNSEEN);
  });
});
