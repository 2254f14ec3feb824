// change-servers on real servers: the runbook's steps, from an operator's point of view.
import { join } from "node:path";
import { expect } from "vitest";
import { openLocker } from "../../../src/config/index.js";
import { describeWithServer } from "../../support/servers/needs.js";
import type { RunningRedis } from "../../support/servers/redis-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { cliInTerminal } from "./in-terminal.js";
import { backendsOf, test as plainTest } from "./running-cli.js";

type Four = [RunningRedis, RunningRedis, RunningRedis, RunningRedis];

interface Operator {
  /** Resolves to one line, with the exit code and then all output. */
  readonly say: (...args: readonly string[]) => Promise<string>;
  /** Takes the lock, and fails unless its token is higher than all earlier ones. */
  readonly lock: (options: readonly string[]) => Promise<void>;
}

const test = plainTest.extend<Operator>({
  say: async ({ cli }, use) => {
    await use(async (...args) => {
      const run = cli(args);
      return `${await run.exited} ${run.stdout()}${run.stderr()}`.replace(/\s+/g, " ");
    });
  },
  lock: async ({ cli }, use) => {
    let last = 0;
    await use(async (options) => {
      const run = cli(["run", ...options, "--key", "k", "--", "printenv", "QUORUM_LOCK_TOKEN"]);
      expect(await run.exited, run.stderr()).toBe(0);
      expect(Number(run.stdout())).toBeGreaterThan(last);
      last = Number(run.stdout());
    });
  },
});

function over(servers: readonly RunningRedis[], maxValidity = "2s"): readonly string[] {
  return ["--max-validity", maxValidity, "--clock-skew", "100ms", ...backendsOf(servers)];
}

const RUN = ["--key", "k", "--", "true"];

await describeWithServer("redis-7", "quorum-lock change-servers", (server) => {
  test.concurrent("grows from one server to three, and refuses the old membership", async ({
    say,
    lock,
    redises,
  }) => {
    const three = await redises(3, { server });
    const one = three.slice(0, 1);
    await lock(over(one));

    const dryRun = await say("change-servers", "--dry-run", "--json", ...over(three));
    expect(JSON.parse(dryRun.slice(2))).toMatchObject({ from: [{ quorum: 1 }], to: { quorum: 2 } });
    await lock(over(one));

    expect(await say("change-servers", "--yes", ...over(three))).toMatch(/^0 From: .* To: .* done: /);
    expect(await say("run", ...over(one), ...RUN)).toMatch(/^64 .*it is set up for other backends/);
    await lock(over(three));
    expect(await say("change-servers", "--yes", ...over(three))).toMatch(/^0 Nothing to change/);
  });

  test.concurrent("is only needed if a dead server's replacement has a new address", async ({
    say,
    lock,
    redises,
  }) => {
    const [a, b, c, d] = (await redises(4, { server })) as Four;
    await lock(over([a, b, c]));

    await c.restart("lost");
    await waitUntil({ what: "three votes", timeoutMs: 60_000 }, async () =>
      (await say("check", ...over([a, b, c]))).includes("3 of 3 ready"),
    );
    await lock(over([a, b, c]));

    await c.kill();
    expect(await say("change-servers", "--yes", ...over([a, c, d]))).toMatch(
      new RegExp(`^69 .*${c.port}.*not connected`),
    );
    await lock(over([a, b, c]));
    expect(await say("change-servers", "--yes", ...over([a, b, d]))).toMatch(/^0 .*done: /);
    await lock(over([a, b, d]));
  });

  test.concurrent("moves to other servers only if it can stop the old ones", async ({
    say,
    lock,
    redises,
  }) => {
    const [old, next] = (await redises(2, { server })) as [RunningRedis, RunningRedis];
    await lock(over([old]));

    const change = ["change-servers", "--yes", ...over([next])];
    expect(await say(...change)).toMatch(/^64 .*nothing was changed.*--remove.*--others-are-stopped/);
    expect(await say(...change, "--remove", old.url)).toMatch(/^0 .*switch off the removed servers/);
    expect(await say("run", ...over([old]), ...RUN)).toMatch(
      /^64 .*was removed by quorum-lock change-servers/,
    );
    await lock(over([next]));
  });

  test.concurrent("raises and lowers maxValidityMs, and is repeated after Ctrl-C", async ({
    cli,
    say,
    lock,
    redises,
  }) => {
    const three = await redises(3, { server });
    const [short, long] = [over(three), over(three, "10s")];
    await lock(short);

    expect(await say("change-servers", "--yes", ...long)).toMatch(/^0 .*done: /);
    expect(await say("run", ...short, ...RUN)).toMatch(/^64 .*maxValidityMs 10000, .* maxValidityMs 2000/);
    await lock(long);

    const first = cli(["change-servers", "--yes", ...short]);
    await waitUntil({ what: "the wait", timeoutMs: 60_000 }, async () => first.stdout().includes("waiting"));
    first.signal("SIGINT");
    expect([await first.exited, first.stderr()]).toEqual([
      "SIGINT",
      expect.stringContaining("same command again"),
    ]);
    for (const options of [short, long])
      expect(await say("check", ...options)).toMatch(/^1 .*If that command was interrupted, run it again/);

    expect(await say("change-servers", "--yes", ...short)).toMatch(/^0 .*for the old leases to end.*done: /);
    await lock(short);
  });

  test.concurrent("lists the detached locks that it may free, and needs --force", async ({
    say,
    redises,
  }) => {
    const servers = await redises(3, { server });
    await using locker = await openLocker({
      backends: servers.slice(0, 1).map(({ url }) => url),
      maxValidityMs: 2_000,
      clockSkewMs: 100,
      label: "shop",
    });
    locker.on("warning", () => undefined);
    await (
      await locker.acquire("order:42", { ttlMs: 3_600_000, keepAlive: false })
    ).detach({ mayEndEarly: true });

    expect(await say("change-servers", "--yes", ...over(servers))).toMatch(
      /^64 .*order:42: expires in \w+, acquired by shop.*nothing was changed.*--force/,
    );
    const asked = cliInTerminal(["change-servers", "--force", ...over(servers)]);
    await asked.shows(/order:42[^]*change the servers\? \[y\/N\]/);
    asked.type("n\r");
    expect(await asked.exited).not.toBe(0);
    expect(await locker.tryAcquire("order:42")).toBeUndefined();

    expect(await say("change-servers", "--force", "--yes", ...over(servers))).toMatch(
      /^0 .*order:42.*done: /,
    );
  });

  test("doesn't take a server that was loaded from a backup for the original", async ({
    say,
    lock,
    redises,
  }) => {
    const [old] = (await redises(1, { server })) as [RunningRedis];
    await lock(over([old]));
    await old.cli("SAVE");
    const [copy] = (await redises(1, { server, args: ["--dir", join(old.dir, "data")] })) as [RunningRedis];

    const change = ["change-servers", "--yes", ...over([copy])];
    for (const flags of [[], ["--rename"]])
      expect(await say(...change, ...flags)).toMatch(/^64 .*nothing was changed.*--remove.*backup.*--rename/);
    await lock(over([old]));

    expect(await say(...change, "--remove", old.url)).toMatch(/^0 .*switch off the removed servers/);
    expect(await say("run", ...over([old]), ...RUN)).toMatch(
      /^64 .*was removed by quorum-lock change-servers/,
    );
    await lock(over([copy]));
    expect(await say(...change)).toMatch(/^0 Nothing to change/);
  });
});
