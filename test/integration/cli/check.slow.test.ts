// `quorum-lock check` on real servers with problems.
import { execFileSync } from "node:child_process";
import { afterAll, beforeAll, describe, expect } from "vitest";
import { TEST_LOCK_PREFIX } from "../../../src/operator/cli/check/test-lock.js";
import { initServers } from "../../support/init-servers.js";
import { startWithClock, whyNoFakedClock } from "../../support/servers/faked-clock.js";
import { freePort } from "../../support/servers/free-port.js";
import { describeWithServer } from "../../support/servers/needs.js";
import {
  startRedis,
  startRedises,
  startReplica,
  type RunningRedis,
} from "../../support/servers/redis-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { backendsOf, MAIN, test, type RunningCli } from "./running-cli.js";
import { addToSummary } from "../../support/summary.js";

interface Printed {
  readonly backends: readonly {
    readonly backend: string;
    readonly state: string;
    readonly clockOffsetMs?: number;
    readonly findings: readonly PrintedFinding[];
  }[];
  readonly overall: readonly PrintedFinding[];
}

interface PrintedFinding {
  readonly level: string;
  readonly topic: string;
  readonly text: string;
  readonly remedy: string | null;
}

const SECRET = "s3cret";
const LEAST = "~ql:* +evalsha +eval +info +get +set +del +pttl +pexpire +time +scan";
const aclOf = (rule: string): readonly string[] => ["user default off", `user locks on >${SECRET} ${rule}`];

await describeWithServer("redis-7", "quorum-lock check", (server) => {
  let good: RunningRedis[] = [];
  let fresh: RunningRedis[] = [];
  let evicting: RunningRedis;
  let replica: RunningRedis;
  let started: RunningRedis[] = [];

  beforeAll(async () => {
    good = await startRedises(3, { server });
    fresh = await startRedises(2, { server });
    evicting = await startRedis({
      server,
      args: ["--maxmemory-policy", "allkeys-lru", "--maxmemory", "10mb"],
    });
    replica = await startReplica(good[0] as RunningRedis);
    execFileSync(process.execPath, [MAIN, "init", ...backendsOf(good)], { timeout: 30_000 });
    started = [...good, ...fresh, evicting, replica];
  });
  afterAll(() => Promise.all(started.map((each) => each.stop())));

  const url = (redis: RunningRedis, name: string, host = "127.0.0.1"): string[] => [
    "--backend",
    `redis://${host}:${redis.port}?name=${name}`,
  ];

  /** The lines under one heading. */
  function section(run: RunningCli, heading: string): string {
    const [, text = ""] = new RegExp(`(?:^|\n)${heading}[^\n]*\n((?:  .*\n)*)`).exec(run.stdout()) ?? [];
    return `${new RegExp(`(?:^|\n)(${heading}[^\n]*)\n`).exec(run.stdout())?.[1] ?? ""} ${text}`.replace(
      /\s+/g,
      " ",
    );
  }

  test("reports eviction, a replica and a duplicate server in one run", async ({ cli }) => {
    const [a] = fresh;
    if (a === undefined) throw new Error("no server");
    const run = cli([
      "check",
      ...url(a, "one"),
      ...url(evicting, "evicting"),
      ...url(replica, "copy"),
      ...url(a, "again", "localhost"),
    ]);
    expect([await run.exited, run.stderr()]).toEqual([1, ""]);
    expect(section(run, "evicting:")).toMatch(
      /problem eviction maxmemory-policy allkeys-lru evicts locks and counters under memory pressure/,
    );
    expect(section(run, "copy:")).toMatch(
      new RegExp(
        `problem role replica of 127.0.0.1:${good[0]?.port}, which rejects writes and cannot grant locks`,
      ),
    );
    expect(section(run, "Summary")).toMatch(
      /problem duplicate one and again are the same server: one failure would count 2 times/,
    );
    expect(section(run, "again:")).toMatch(/duplicate/);
    expect(section(run, "What to do")).toMatch(
      /evicting: move the locks.*If you can't, set maxmemory-policy.* copy: a primary and its replicas.* in general: point each backend to a separate server/,
    );
    expect(section(run, "one:")).not.toMatch(/problem/);
    expect(run.stdout()).toMatch(/^Summary: \d problems, \w+ warnings?\./);
  });

  test("writes no metadata record on blank backends, so a check with the wrong options is harmless", async ({
    cli,
  }) => {
    // The quarantine is longer than these servers have been up.
    const options = ["--max-validity", "1h"];
    const one = cli(["check", ...options, ...url(fresh[0] as RunningRedis, "one")]);
    expect(await one.exited).toBe(1);
    expect(section(one, "one:")).toMatch(/no lock data, as on a new server or after a data loss/);
    expect(await fresh[0]?.cli("KEYS", "*")).toEqual([]);
    expect(await cli(["check", ...options, ...backendsOf(fresh)]).exited).toBe(1);
    expect(await fresh[0]?.cli("KEYS", "*")).toEqual([]);
  });

  test("reports a quorum that differs from the stored one as a problem", async ({ cli }) => {
    const run = cli(["check", ...backendsOf(good), "--quorum", "3", "--json"]);
    expect(await run.exited).not.toBe(0);
    expect(run.stdout()).toContain("set up for quorum 2, but this client has quorum 3");
  });

  test("finds no problem on three healthy backends, and leaves them unchanged", async ({ cli }) => {
    const backends = backendsOf(good);
    expect(await cli(["run", ...backends, "--key", "before", "--", "true"]).exited).toBe(0);
    const [first] = good;
    const before = [await first?.cli("GET", "ql:meta"), await first?.cli("GET", "ql:{:before}:f")];
    const run = cli(["check", ...backends]);
    expect([await run.exited, run.stderr()]).toEqual([0, ""]);
    for (const { port } of good) {
      expect(section(run, `redis:127.0.0.1:${port}:`)).toMatch(
        /: Redis 7\.\S+, healthy, \S+ms .*ready; primary; noeviction/,
      );
    }
    expect(section(run, "Summary")).toMatch(/good 3 of 3 ready, 2 needed/);
    expect([await first?.cli("GET", "ql:meta"), await first?.cli("GET", "ql:{:before}:f")]).toEqual(before);
    for (const redis of good) {
      const keys = ((await redis.cli("KEYS", "*")) as string[]).filter(
        (key) => key !== "ql:meta" && !key.includes("before"),
      );
      for (const key of keys) {
        expect(key.startsWith(`ql:{:${TEST_LOCK_PREFIX}`), key).toBe(true);
        const leftMs = Number(await redis.cli("PTTL", key));
        // Some last a hundred times as long as the shortest TTL, which is longer on a slow machine.
        expect(leftMs !== -1 && leftMs <= 600_000, `${key} ends in ${leftMs} ms`).toBe(true);
      }
    }
  });

  test("prints its findings with --json, and the same exit code", async ({ cli }) => {
    const run = cli([
      "check",
      "--json",
      "--read-only",
      ...url(evicting, "e"),
      ...url(replica, "r"),
      "--backend",
      `redis://127.0.0.1:${await freePort()}?name=dead`,
    ]);
    expect([await run.exited, run.stderr()]).toEqual([1, ""]);
    const printed = JSON.parse(run.stdout()) as Printed;
    expect(printed.backends.map(({ backend, state }) => [backend, state])).toEqual([
      ["e", "blank"],
      ["r", "refused"],
      ["dead", "unreachable"],
    ]);
    expect(printed.backends[0]?.findings[0]).toMatchObject({ level: "problem", topic: "eviction" });
  });

  test("distinguishes a dead server, a wrong password and a timeout, with advice for each", async ({
    cli,
    redises,
  }) => {
    const [locked, frozen] = [
      ...(await redises(1, { server, password: "right" })),
      ...(await redises(1, { server })),
    ];
    await frozen?.freeze();
    const dead = await freePort();
    const run = cli([
      "check",
      "--backend",
      `redis://:wr%40ng@127.0.0.1:${locked?.port}?name=locked`,
      "--backend",
      `redis://127.0.0.1:${dead}?name=dead`,
      "--backend",
      `redis://127.0.0.1:${frozen?.port}?name=frozen&connect_timeout=2`,
    ]);
    expect([await run.exited, run.stderr()]).toEqual([
      1,
      expect.stringMatching(
        /^quorum-lock: locked failed \(wrong username .*; waiting to connect to frozen: the handshake has not finished yet\n$/,
      ),
    ]);
    await frozen?.thaw();
    expect(section(run, "locked:")).toMatch(/unusable.*problem state wrong username or password/);
    expect(section(run, "dead:")).toMatch(
      /unreachable problem connection not connected: connect ECONNREFUSED/,
    );
    expect(section(run, "frozen:")).toMatch(/unreachable problem connection/);
    expect(section(run, "Summary")).toMatch(/problem quorum 0 of 3 ready, 2 needed: locks cannot be granted/);
    expect(section(run, "What to do")).toMatch(/locked: check the username and password/);
    expect(run.stdout()).not.toMatch(/wr(%40|@)ng/);
  });

  test("accepts the minimal ACL rule, and finds each missing command that locks need", async ({
    cli,
    redises,
  }) => {
    const needed = ["info", "get", "set", "del", "pttl", "pexpire"];
    const backends: string[] = [];
    for (const command of ["ping", ...needed]) {
      const [redis] = await redises(1, { server, aclLines: aclOf(`${LEAST} -${command}`) });
      backends.push("--backend", `redis://locks:${SECRET}@127.0.0.1:${redis?.port}?name=no-${command}`);
    }

    const run = cli(["check", ...backends]);
    expect(await run.exited).toBe(1);
    expect(section(run, "no-ping:")).not.toMatch(/problem|warning (?!state no lock data)/);
    for (const command of needed)
      expect(section(run, `no-${command}:`)).toMatch(/problem .*(permission|INFO)/);
    expect(run.stdout() + run.stderr()).not.toContain(SECRET);
  });

  test("the minimal ACL rule is enough for run", async ({ cli }) => {
    const redis = await startRedis({ server, aclLines: aclOf(LEAST) });
    try {
      const backend = [
        "--backend",
        `redis://locks:${SECRET}@127.0.0.1:${redis.port}`,
        "--restart-guard",
        "off",
      ];
      const run = cli(["run", ...backend, "--key", "backup", "--", "true"]);
      expect([await run.exited, run.stderr()]).toEqual([0, ""]);
    } finally {
      await redis.stop();
    }
  });

  test("says that a server does not vote after a restart, and for how long", async ({ cli, redises }) => {
    const servers = await redises(3, { server });
    await initServers(servers);
    await servers[2]?.restart({ empty: true });
    const missing = cli(["check", "--read-only", ...backendsOf(servers)]);
    expect(await missing.exited).toBe(0);
    expect(section(missing, `redis:127.0.0.1:${servers[2]?.port}:`)).toMatch(
      /warning state not ready: it may have lost locks .*, and no client has used it since/,
    );
    await cli(["run", ...backendsOf(servers), "--key", "k", "--", "true"]).exited;
    await waitUntil(
      { what: "a metadata record", timeoutMs: 5_000 },
      async () => (await servers[2]?.cli("EXISTS", "ql:meta")) === 1,
    );
    const run = cli(["check", "--read-only", ...backendsOf(servers)]);
    expect(await run.exited).toBe(0);
    expect(section(run, `redis:127.0.0.1:${servers[2]?.port}:`)).toMatch(
      /quarantined.*warning state quarantined for [23][\d.]+s: it may have lost locks/,
    );
    expect(section(run, "Summary")).toMatch(
      /warning quorum 2 of 3 ready, 2 needed: one more failure halts locking/,
    );
  });
});

const why = await whyNoFakedClock();
if (why !== undefined) addToSummary("skipped", why);
describe.skipIf(why !== undefined)("quorum-lock check with wrong clocks", () => {
  test("finds the one clock that is 3 s off, and says by how much", async ({
    cli,
    redises,
    onTestFinished,
  }) => {
    const servers = await redises(2, { server: "redis-7" });
    const late = await startWithClock(-3_000);
    onTestFinished(() => late.stop());
    await initServers([...servers, late]);
    const run = cli(["check", "--json", ...backendsOf([...servers, late])]);
    expect([await run.exited, run.stderr()]).toEqual([1, ""]);
    const { backends, overall } = JSON.parse(run.stdout()) as Printed;
    const offsets = backends.map(({ clockOffsetMs }) => clockOffsetMs ?? Number.NaN);
    console.log(`clocks are ahead of this host by ${offsets.join(", ")} ms`);
    expect(Math.abs((offsets[2] ?? 0) + 3_000)).toBeLessThan(250);
    const problems = backends.map(({ findings }) => findings.filter(({ level }) => level === "problem"));
    expect(problems.slice(0, 2)).toEqual([[], []]);
    expect(problems[2]).toMatchObject([
      { topic: "clock", remedy: expect.stringContaining("chrony") as string },
    ]);
    expect(problems[2]?.[0]?.text).toMatch(
      /its clock is (2\.[89]\d*|3|3\.[012]\d*)s behind this host's; the limit is 1s \(--clock-skew\)/,
    );
    expect(overall.filter(({ level }) => level === "problem").map(({ text }) => text)).toEqual([
      expect.stringMatching(/the clocks of .* are \S+s apart; the limit is 1s/),
    ]);
  });
});
