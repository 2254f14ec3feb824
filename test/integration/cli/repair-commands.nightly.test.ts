// release, raise-token, init and quarantine on real servers, also with options that do not fit the servers.
import { expect } from "vitest";
import type { KeyReport } from "../../../src/core/admin/inspect.js";
import { parseMetadata } from "../../../src/core/protocol/metadata-format.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { OTHER, useDeployment } from "./deployment.js";
import { cliInTerminal } from "./in-terminal.js";
import { backendsOf, test } from "./running-cli.js";

await describeWithServer("redis-7", "release, raise-token, init and quarantine", (server) => {
  const { servers, backends, hold, leave } = useDeployment(server);

  test("release --force revokes the lock, and the holder exits at its next renewal", async ({ cli }) => {
    const holder = await hold(cli, "stuck", "2s");
    const run = cli(["release", "stuck", "--force", "--yes", ...backends]);
    expect([await run.exited, run.stderr()]).toEqual([0, ""]);
    expect(await holder.exited).toBe(76);
    const again = cli(["release", "stuck", "--force", ...backends]);
    expect([await again.exited, again.stderr()]).toEqual([0, ""]);
  });

  test("release --token only releases the lock with that token", async ({ cli }) => {
    await hold(cli, "named");
    const shown = cli(["inspect", "named", "--json", ...backends]);
    await shown.exited;
    const { token } = JSON.parse(shown.stdout()) as { readonly token: number };
    const release = (which: number) =>
      cli(["release", "named", "--force", "--yes", "--token", `${which}`, ...backends]);

    const earlier = release(token - 1);
    expect(await earlier.exited).toBe(75);
    expect(earlier.stderr()).toContain(
      `nothing was released, because a lock with token ${token - 1} was not`,
    );
    const current = release(token);
    expect([await current.exited, current.stdout()]).toEqual([0, expect.stringContaining("force-released")]);
  });

  test("inspect shows permits, readers and writers, and release says how to free them", async ({ cli }) => {
    await leave("shared#permit-7", [0, 1, 2]);
    await leave("shared#slot-1", [0, 1, 2]);
    await leave("shared#slot-2", [0, 1, 2], `${OTHER}!:web-2`);
    const run = cli(["release", "shared", "--force", "--yes", ...backends]);
    expect([await run.exited, run.stderr()]).toEqual([64, expect.stringContaining("nothing was released")]);
    expect(run.stdout()).toContain("shared is held: 1 permit in use, 1 reader, 1 waiting writer\n");
    expect(run.stdout()).toContain('quorum-lock release "shared#permit-7" --force\n');

    expect(await cli(["release", "shared#permit-7", "--force", "--yes", ...backends]).exited).toBe(0);
    const json = cli(["inspect", "shared", "--json", ...backends]);
    expect(await json.exited).toBe(0);
    const report: unknown = JSON.parse(json.stdout());
    expect(report).toMatchObject({
      state: "held",
      permits: [],
      readers: [{ keys: ["shared#slot-1"] }],
      writers: [{ state: "partial", label: "web-2" }],
    });
  });

  test("release frees all keys of a writer that is stuck", async ({ cli }) => {
    for (const key of ["hung", "hung#slot-1", "hung#slot-16"]) await leave(key, [0, 1, 2], `${OTHER}!:web-2`);
    const run = cli(["release", "hung", "--force", "--yes", ...backends]);
    expect([await run.exited, run.stdout()]).toEqual([0, expect.not.stringContaining("#slot")]);
    for (const server of servers) expect(await server.cli("KEYS", "ql:{:hung*:l")).toEqual([]);
  });

  test("release leaves a slot whose token is unknown to its next holder", async () => {
    // These locks have no counters, so their tokens are unknown.
    for (const key of ["moved", "moved#slot-1"]) await leave(key, [0, 1, 2], `${OTHER}!:web-2`);
    const asked = cliInTerminal(["release", "moved", "--force", ...backends]);
    await asked.shows(/\[y\/N\]/);
    await leave("moved#slot-1", [0, 1, 2], `${"f".repeat(32)}:reader`);
    asked.type("y\r");

    expect(await asked.exited).toBe(0);
    for (const server of servers)
      expect(await server.cli("KEYS", "ql:{:moved*:l")).toEqual(["ql:{:moved#slot-1}:l"]);
  });

  test("the command that frees a permit names its holder's token", async ({ cli }) => {
    const job = ["sh", "-c", "echo $QUORUM_LOCK_TOKEN; exec sleep 60"];
    const holder = cli(["run", ...backends, "--key", "pool", "--permits", "1", "--", ...job]);
    await waitUntil({ what: "a holder", timeoutMs: 60_000, detail: holder.stderr }, async () =>
      holder.stdout().endsWith("\n"),
    );
    const run = cli(["release", "pool", "--force", "--yes", ...backends]);
    expect(await run.exited).toBe(64);
    expect(run.stdout()).toContain(`quorum-lock release "pool#permit-1" --force --token ${holder.stdout()}`);
  });

  test("release without --yes changes nothing if there is no terminal", async ({ cli }) => {
    await leave("kept", [0, 1, 2]);
    const run = cli(["release", "kept", "--force", ...backends], { stdin: "y\n" });
    expect(await run.exited).toBe(64);
    expect(await servers[0]?.cli("EXISTS", "ql:{:kept}:l")).toBe(1);
  });

  test("raise-token makes the next token larger, never lowers one, and asks before one from the far future", async ({
    cli,
  }) => {
    const now = BigInt(Date.now()) * 1000n;
    const ahead = now + 3_600_000_000n;
    const run = cli(["raise-token", "fenced", "--at-least", ahead.toString(), ...backends]);
    expect(await run.exited).toBe(0);
    const token = async (): Promise<bigint> => {
      const next = cli(["run", ...backends, "--key", "fenced", "--", "sh", "-c", "echo $QUORUM_LOCK_TOKEN"]);
      expect([await next.exited, next.stderr()]).toEqual([0, ""]);
      return BigInt(next.stdout());
    };
    expect(await token()).toBe(ahead + 1n);
    const low = cli(["raise-token", "fenced", "--at-least", "5", ...backends]);
    expect([await low.exited, low.stderr()]).toEqual([0, ""]);
    expect(await token()).toBe(ahead + 2n);
    const far = ["raise-token", "fenced", "--at-least", (now + 100_000_000_000n).toString(), ...backends];
    const asked = cli(far);
    expect(await asked.exited).toBe(64);
    expect(await token()).toBe(ahead + 3n);
    expect(await cli([...far, "--yes"]).exited).toBe(0);
    expect(await token()).toBe(now + 100_000_000_001n);
  });

  test("every command fails if its options don't match the backends", async ({ cli }) => {
    await cli(["run", ...backends, "--key", "k", "--", "true"]).exited;
    for (const args of [
      ["inspect", "k"],
      ["list"],
      ["release", "k", "--force", "--yes"],
      ["raise-token", "k", "--at-least", "1"],
      ["init"],
      ["quarantine", "a", "--yes"],
    ]) {
      const run = cli([...args, ...backends, "--max-validity", "20s"]);
      expect([args[0], await run.exited]).toEqual([args[0], 64]);
      expect(run.stderr()).toMatch(
        /^quorum-lock: [^\n]*set up for maxValidityMs 30000[^\n]*Give this client the stored settings[^\n]*\n$/,
      );
    }
    const listId = parseMetadata(String(await servers[0]?.cli("GET", "ql:meta")))?.membership?.id ?? "";
    const duplicate = cli([
      "inspect",
      "k",
      "--list-id",
      listId,
      "--backend",
      `redis://localhost:${servers[0]?.port}?name=x`,
      ...backends.slice(0, 4),
    ]);
    expect(await duplicate.exited).toBe(64);
    expect(duplicate.stderr()).toMatch(
      /it is the same server as \w, and counts only once \(point each backend to a separate server\)\n$/,
    );
  });

  test("init puts new backends into service, and leaves used ones alone", async ({ cli, redises }) => {
    const fresh = backendsOf(await redises(3, { server }));
    const init = cli(["init", ...fresh]);
    expect([await init.exited, init.stderr()]).toEqual([0, ""]);
    expect(init.stdout()).toMatch(
      /^ready: redis:127\.0\.0\.1:\d+, redis:127\.0\.0\.1:\d+,\sredis:127\.0\.0\.1:\d+\nClients must use the same addresses/,
    );
    expect(await cli(["run", ...fresh, "--key", "k", "--wait", "0", "--", "true"]).exited).toBe(0);
    const name = /ready: (\S+),/.exec(init.stdout())?.[1] ?? "";
    expect(await cli(["quarantine", name, "--yes", ...fresh]).exited).toBe(0);
    const again = cli(["init", ...fresh]);
    expect([await again.exited, again.stdout()]).toEqual([0, expect.stringMatching(/^nothing was changed/)]);
  });

  test("init only goes on without a dead server if that is both forced and confirmed", async ({
    cli,
    redises,
  }) => {
    const three = await redises(3, { server });
    await three[2]?.kill();
    const say = async (command: string, ...more: readonly string[]): Promise<string> => {
      const run = cli([command, ...backendsOf(three), "--max-validity", "2s", ...more]);
      return `${await run.exited} ${run.stdout()}${run.stderr()}`.replace(/\s+/g, " ");
    };
    const advice = new RegExp(`^69 (?=.*:${three[2]?.port}).*start the missing backends.*restarts.md`);
    expect(await say("run", "--key", "k", "--wait", "0", "--", "true")).toMatch(advice);
    expect(await say("init")).toMatch(advice);
    expect(await say("init", "--force")).toMatch(
      /^64 .*two processes could hold.*durable and comes back empty.*needs confirmation/,
    );
    expect(await say("init", "--force", "--yes")).toMatch(
      /^0 set up: \S+, \S+; .* after its quarantine Clients must/,
    );
    expect(await say("run", "--key", "k", "--", "true")).toMatch(/^0/);
  });

  test("quarantine keeps one server from voting, and the others go on", async ({ cli, redises }) => {
    const three = (await redises(3, { server })).flatMap(({ url }, i) => [
      "--backend",
      `${url}?name=${"xyz"[i]}`,
    ]);
    expect(await cli(["init", ...three]).exited).toBe(0);
    const run = cli(["quarantine", "y", "--yes", ...three]);
    expect([await run.exited, run.stderr()]).toEqual([0, ""]);
    const inspect = cli(["inspect", "--json", "k", ...three]);
    expect(await inspect.exited).toBe(0);
    const { backends: views } = JSON.parse(inspect.stdout()) as KeyReport;
    expect(views.map((view) => "quarantinedMs" in view)).toEqual([false, true, false]);
    expect(await cli(["run", ...three, "--key", "k", "--wait", "0", "--", "true"]).exited).toBe(0);
  });

  test("quarantine of the only server reports no failure", async ({ cli, redises }) => {
    const one = (await redises(1, { server })).flatMap(({ url }) => ["--backend", `${url}?name=x`]);
    expect(await cli(["init", ...one]).exited).toBe(0);
    const run = cli(["quarantine", "x", "--yes", ...one]);
    expect([await run.exited, run.stderr()]).toEqual([0, ""]);
  });
});
