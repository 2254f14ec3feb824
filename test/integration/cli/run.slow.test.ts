// `quorum-lock run` over healthy servers: arguments, environment, signals, output and exit codes.
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { afterAll, beforeAll, expect } from "vitest";
import { explain } from "../../../src/operator/cli/explain.js";
import { LockHeldError } from "../../../src/core/errors/errors.js";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startRedises, type RunningRedis } from "../../support/servers/redis-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import {
  backendsOf,
  beatsIn,
  isAlive,
  jobArgv,
  lastBeatMs,
  monotonicMs,
  runArgs,
  test,
  untilAlive,
} from "./running-cli.js";

const NODE = process.execPath;
/** Prints its arguments and the two variables as JSON. */
const PRINT_ENV = [
  NODE,
  "-e",
  "console.log(JSON.stringify([process.argv.slice(1), process.env.QUORUM_LOCK_TOKEN, process.env.QUORUM_LOCK_KEY]))",
];

await describeWithServer("redis-7", "quorum-lock run", (server) => {
  let servers: RunningRedis[] = [];
  let keys = 0;
  beforeAll(async () => {
    servers = await startRedises(3, { server });
    await initServers(servers);
  });
  afterAll(() => Promise.all(servers.map((each) => each.stop())));

  /** Each test has a key of its own. */
  function on(key = `key ${++keys}`): string[] {
    return ["run", ...backendsOf(servers), "--key", key];
  }

  async function isLocked(key: string): Promise<boolean> {
    const found = await Promise.all(servers.map((each) => each.cli("EXISTS", `ql:{:${key}}:l`)));
    return found.some((each) => each !== 0);
  }

  test("returns the exit code of the command, prints nothing of its own, and releases the lock", async ({
    cli,
  }) => {
    const run = cli([...on("code"), "--", "sh", "-c", "exit 7"]);
    expect(await run.exited).toBe(7);
    expect([run.stdout(), run.stderr()]).toEqual(["", ""]);
    expect(await isLocked("code")).toBe(false);
  });

  test("kills the whole process group at --timeout, and releases the lock", async ({ cli }) => {
    const stubborn = ["sh", "-c", 'trap "" TERM; sleep 60 & echo $!; wait'];
    const run = cli([...on("timeout"), "--timeout", "300ms", "--kill-grace", "100ms", "--", ...stubborn]);
    expect([await run.exited, run.stderr()]).toEqual([124, expect.stringContaining("timed out after 300ms")]);
    expect(isAlive(Number(run.stdout()))).toBe(false);
    expect(await isLocked("timeout")).toBe(false);
  });

  const container = ["unshare", "--map-root-user", "--pid", "--fork", "--mount-proc", "--kill-child"];
  const hasNamespaces = spawnSync("unshare", [...container.slice(1), "true"]).status === 0;
  test.runIf(hasNamespaces)("as the first process of a container recommends an init", async ({ cli }) => {
    const first = cli([...on(), "--", "true"], { through: container });
    expect(await first.exited).toBe(0);
    expect(first.lines()).toEqual([expect.stringContaining("docker run --init")]);
  });

  test("returns 128 + n when signal n ended the command", async ({ cli }) => {
    expect(await cli([...on(), "--", "sh", "-c", "kill -KILL $$"]).exited).toBe(137);
    expect(await cli([...on(), "--", "sh", "-c", "kill -TERM $$"]).exited).toBe(143);
  });

  test("hands arguments over as they are", async ({ cli }) => {
    const odd = ["a b", "", '"quoted" $HOME `id`', "*", "--flag", "--", "line\nbreak", "ünï"];
    const run = cli([...on("args"), "--", ...PRINT_ENV, "--", ...odd]);
    expect(await run.exited).toBe(0);
    expect((JSON.parse(run.stdout()) as unknown[])[0]).toEqual(odd);
  });

  test("gives the command the token and the key; tokens strictly increase", async ({ cli }) => {
    const tokens: bigint[] = [];
    for (let n = 0; n < 2; n++) {
      const run = cli([...on("a key = with é"), "--", ...PRINT_ENV]);
      expect(await run.exited).toBe(0);
      const [, token, key] = JSON.parse(run.stdout()) as [string[], string, string];
      expect(key).toBe("a key = with é");
      tokens.push(BigInt(token));
    }
    expect((tokens[1] ?? 0n) > (tokens[0] ?? 0n)).toBe(true);
  });

  test("holds several keys, given in any order, and gives the command their tokens", async ({ cli }) => {
    const [a, b] = [
      [...on("several a"), "--key", "several b"],
      [...on("several b"), "--key", "several a"],
    ];
    const runs = [a, b, a, b].map((args) => cli([...args, "--", "sh", "-c", 'echo "$QUORUM_LOCK_TOKENS"']));
    for (const run of runs) {
      expect([await run.exited, run.stderr()]).toEqual([0, ""]);
      const tokens = JSON.parse(run.stdout()) as Readonly<Record<string, string>>;
      expect(Object.keys(tokens).sort()).toEqual(["several a", "several b"]);
      for (const token of Object.values(tokens)) expect(token).toMatch(/^\d+$/);
    }
    expect(new Set(runs.map((run) => run.stdout())).size).toBe(4);
    expect([await isLocked("several a"), await isLocked("several b")]).toEqual([false, false]);
  });

  test("leaves the environment alone, names that are no shell names included", async ({ cli }) => {
    const odd = { "BASH_FUNC_greet%%": "() {  echo hello\n}", "with-dash": "x y", PLAIN: "1" };
    const run = cli([...on(), "--", "bash", "-c", "greet; env | grep -e ^with-dash -e ^PLAIN"], { env: odd });
    expect(await run.exited).toBe(0);
    expect(run.stdout().split("\n").sort()).toEqual(["", "PLAIN=1", "hello", "with-dash=x y"]);
  });

  test("passes stdin and stdout through, whole", async ({ cli }) => {
    const much = "0123456789abcdef".repeat(65_536);
    const run = cli([...on(), "--", "cat"], { stdin: much });
    expect(await run.exited).toBe(0);
    expect(run.stdout() === much).toBe(true);
  });

  test("says who has the lock when --wait is over, and gets it with the longer wait that it advises", async ({
    cli,
    folder,
  }) => {
    const beats = join(folder, "beats");
    const holder = cli([...on("held"), "--label", "web-1", "--", ...jobArgv(beats)]);
    await untilAlive(beats, 1, holder.stderr);
    const second = cli([...on("held"), "--wait", "10s", "--", "echo", "ran"]);
    expect([await second.exited, second.stdout()]).toEqual([75, ""]);
    expect(second.stderr()).toMatch(
      /^quorum-lock: lock "held" is held by web-1 on \S+:\d+ [^;]*; to wait longer, use --wait 5m\n$/,
    );
    const third = cli([...on("held"), "--wait", "5m", "--", "echo", "ran"]);
    holder.signal("SIGTERM");
    expect(await holder.exited).toBe(40);
    expect([await third.exited, third.stdout()]).toEqual([0, "ran\n"]);
  });

  test("says since when and for how long", () => {
    const data = { key: "held", votes: [], attempts: 9, waitedMs: 2_000, retryAfterMs: 28_000 };
    const holder = { label: "web-1:17", heldSince: new Date(Date.now() - 5_000) };
    expect(explain(new LockHeldError(data, { kind: "another-owner", holder })).line).toMatch(
      /^lock "held" is held by web-1:17 for 5[\d.]*s \(expires in 28s unless renewed\)/,
    );
  });

  test("runs one at a time: of four that wait, each sees what the one before has written", async ({
    cli,
    folder,
  }) => {
    const file = join(folder, "count");
    const count = `n=$(cat ${file} 2>/dev/null || echo 0); sleep 0.2; echo $((n + 1)) > ${file}`;
    const runs = Array.from({ length: 4 }, () =>
      cli([...on("count"), "--wait", "20s", "--", "sh", "-c", count]),
    );
    expect(await Promise.all(runs.map((run) => run.exited))).toEqual([0, 0, 0, 0]);
    expect(readFileSync(file, "utf8")).toBe("4\n");
  });

  test("passes signals on, each once, and goes on", async ({ cli, folder }) => {
    const beats = join(folder, "beats");
    const run = cli([...on("signals"), "--", ...jobArgv(beats, "ignore-term", "exit=5")]);
    await untilAlive(beats, 1, run.stderr);
    const signals = ["SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGINT", "SIGUSR2"] as const;
    for (const [index, signal] of signals.entries()) {
      run.signal(signal);
      await waitUntil({ what: `${signal} passed on`, timeoutMs: 60_000, detail: run.stdout }, async () => {
        return run.stdout() === signals.slice(0, index + 1).join("\n") + "\n";
      });
    }
    expect(await run.exited).toBe(5);
    // By default SIGUSR1 starts the debugger of Node, which prints a message.
    expect(run.stderr()).toBe("");
  });

  test("says that nohup doesn't help if a hangup ends the command", async ({ cli, folder }) => {
    const ready = join(folder, "ready");
    const run = cli([...on(), "--", "sh", "-c", `touch ${ready}; exec sleep 600`]);
    await waitUntil({ what: "the command", timeoutMs: 60_000 }, async () => existsSync(ready));
    run.signal("SIGHUP");
    await run.exited;
    expect(run.stderr()).toMatch(/ended by SIGHUP.*nohup.*setsid/s);
  });

  test.for([{}, { "through-the-relay": "1" }])(
    "lets a command wait for its children after SIGTERM, with %j",
    async (env, { cli, folder }) => {
      const [ready, drains] = [join(folder, "ready"), join(folder, "drains")];
      const child = `touch ${ready}; until [ -e ${drains} ]; do sleep 0.05; done; echo finished`;
      const job = `trap 'touch ${drains}; wait; exit 40' TERM; sh -c '${child}' & wait`;
      const run = cli([...on(), "--", "sh", "-c", job], { env });
      await waitUntil({ what: "the child", timeoutMs: 60_000 }, async () => existsSync(ready));
      run.signal("SIGTERM");
      expect([await run.exited, run.stdout(), run.stderr()]).toEqual([40, "finished\n", ""]);
    },
  );

  test("takes a Ctrl-C that npx passes on, too, for the same one", async ({ cli, folder }) => {
    const ready = join(folder, "ready");
    const job = `trap 'sleep 0.5; exit 40' INT; touch ${ready}; while :; do sleep 0.1; done`;
    const run = cli([...on("npx"), "--", "sh", "-c", job]);
    await waitUntil({ what: "the command", timeoutMs: 60_000 }, async () => existsSync(ready));
    run.signal("SIGINT");
    await delay(20);
    run.signal("SIGINT");
    expect([await run.exited, run.stderr()]).toEqual([40, ""]);
  });

  test("kills the command at the second Ctrl-C", async ({ cli, folder }) => {
    const beats = join(folder, "beats");
    const run = cli([...on("impatient"), "--", ...jobArgv(beats, "ignore-term")]);
    await untilAlive(beats, 1, run.stderr);
    run.signal("SIGINT");
    await waitUntil({ what: "the first Ctrl-C", timeoutMs: 60_000 }, async () => run.stdout() === "SIGINT\n");
    const pressing = setInterval(() => run.signal("SIGINT"), 50);
    expect(await run.exited).toBe("SIGINT");
    clearInterval(pressing);
    expect(run.stderr()).toBe("quorum-lock: interrupted again; killing the command\n");
    expect(await isLocked("impatient")).toBe(false);
  });

  test("will not be paused by Ctrl-Z, and says why", async ({ cli, folder }) => {
    const beats = join(folder, "beats");
    const run = cli([...on(), "--", ...jobArgv(beats, "for=500")]);
    await untilAlive(beats, 1, run.stderr);
    run.signal("SIGTSTP");
    expect(await run.exited).toBe(0);
    expect(run.stderr()).toMatch(/^quorum-lock: cannot be suspended, because the lock would expire/);
  });

  test("ends what the command has left running, before it releases the lock", async ({ cli, folder }) => {
    const beats = join(folder, "beats");
    const first = cli([
      ...on("leftovers"),
      ..."--ttl 5s --kill-grace 300ms --".split(" "),
      ...jobArgv(beats, "grandchild", "for=600", "exit=3"),
    ]);
    await untilAlive(beats, 2, first.stderr);
    const second = cli([
      ...on("leftovers"),
      "--wait",
      "20s",
      "--",
      NODE,
      "-p",
      "Number(process.hrtime.bigint()) / 1e6",
    ]);
    expect(await first.exited).toBe(3);
    expect(first.stderr()).toMatch(
      /^quorum-lock: the command has exited, but processes that it started have not;.*\n$/,
    );
    expect(await second.exited).toBe(0);
    const [grandchild] = beatsIn(beats).slice(-1);
    expect(grandchild?.pid).not.toBe(beatsIn(beats)[0]?.pid);
    const apartMs = Number(second.stdout()) - lastBeatMs(beats);
    console.log(
      `the next holder's command started ${apartMs.toFixed(0)} ms after the last sign of life of a leftover`,
    );
    expect(apartMs).toBeGreaterThan(0);
  });

  test("lets what the command has left running end by itself after a success", async ({ cli }) => {
    const run = cli([...on(), "--", "bash", "-c", "exec > >(sleep 1; tr a-z A-Z); echo last words"]);
    expect(await run.exited).toBe(0);
    expect([run.stdout(), run.stderr()]).toEqual(["LAST WORDS\n", ""]);
  });

  const WAIT_MS = 60_000;
  test("is interrupted at once while it waits, by SIGINT or with 143, and leaves nothing on the backends", async ({
    cli,
    folder,
  }) => {
    const beats = join(folder, "beats");
    const holder = cli([...on("waited for"), "--", ...jobArgv(beats)]);
    await untilAlive(beats, 1, holder.stderr);
    for (const [signal, code] of [
      ["SIGINT", "SIGINT"],
      ["SIGTERM", 143],
    ] as const) {
      const run = cli([
        ...on("waited for"),
        "--wait",
        `${WAIT_MS}ms`,
        ..."--log-level info -- echo ran".split(" "),
      ]);
      await waitUntil(
        { what: "a watchdog", timeoutMs: 60_000, detail: run.stderr },
        async () => run.watchdogPid() > 0,
      );
      const watchdog = run.watchdogPid();
      const askedMs = monotonicMs();
      run.signal(signal);
      expect(await run.exited).toBe(code);
      expect(monotonicMs() - askedMs).toBeLessThan(WAIT_MS / 2);
      expect([run.stdout(), run.stderr()]).toEqual(["", ""]);
      await waitUntil({ what: "the end of the watchdog", timeoutMs: 5_000 }, async () => !isAlive(watchdog));
    }
    holder.signal("SIGTERM");
    expect(await holder.exited).toBe(40);
    expect(await isLocked("waited for")).toBe(false);
  });

  test("leaves nothing on the backends when it is interrupted in the middle of an attempt", async ({
    cli,
    redises,
  }) => {
    // One of three backends is up. It grants and releases again and again.
    const servers = await redises(3, { server });
    await initServers(servers);
    const [only, ...others] = servers;
    await Promise.all(others.map((each) => each.kill()));
    for (const pauseMs of [0, 3, 7, 12]) {
      const run = cli(runArgs(servers, "--key k --wait 1m", ["true"]));
      await waitUntil({ what: "a grant", timeoutMs: 60_000, detail: run.stderr }, async () => {
        return (await only?.cli("EXISTS", "ql:{:k}:f")) === 1;
      });
      const until = monotonicMs() + pauseMs;
      await waitUntil({ what: "another moment", timeoutMs: 60_000 }, async () => monotonicMs() >= until);
      run.signal("SIGINT");
      expect(await run.exited).toBe("SIGINT");
      expect(await only?.cli("EXISTS", "ql:{:k}:l")).toBe(0);
      await only?.cli("DEL", "ql:{:k}:f");
    }
  });

  test("starts nothing when it is killed before the watchdog knows the command", async ({ cli, folder }) => {
    // Only the gate, as if quorum-lock died before it opened the gate.
    const ran = join(folder, "ran");
    const half = join(folder, "half.mjs");
    writeFileSync(
      half,
      `import { startGated } from ${JSON.stringify(new URL("../../../dist/operator/cli/run/gate.js", import.meta.url))};
       const { pid } = await startGated({ name: "touch", args: [${JSON.stringify(ran)}], env: {} });
       console.log(pid);
       process.kill(process.pid, "SIGKILL");`,
    );
    const killed = cli([], { main: half });
    expect(await killed.exited).toBe(-1);
    const gate = Number(killed.stdout());
    expect(gate).toBeGreaterThan(0);
    await waitUntil({ what: "the gate gone", timeoutMs: 60_000 }, async () => !isAlive(gate));
    expect(existsSync(ran)).toBe(false);
  });
});
