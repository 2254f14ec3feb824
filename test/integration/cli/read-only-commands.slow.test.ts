// inspect and list on real servers.
import { expect } from "vitest";
import { describeWithServer } from "../../support/servers/needs.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { OTHER, useDeployment } from "./deployment.js";
import { test } from "./running-cli.js";

interface PrintedReport {
  readonly key: string;
  readonly state: string;
  readonly backends: readonly { readonly kind: string; readonly role?: string }[];
}

await describeWithServer("redis-7", "inspect and list", (server) => {
  const { servers, backends, hold, leave } = useDeployment(server);

  test("inspect says who holds a lock, on which servers and for how long", async ({ cli }) => {
    const holder = await hold(cli, "held");
    const json = cli(["inspect", "--json", "held", ...backends]);
    expect(await json.exited).toBe(0);
    const report = JSON.parse(json.stdout()) as PrintedReport;
    expect(report).toMatchObject({ key: "held", state: "held", quorum: 2 });
    expect(report.backends.map(({ role }) => role)).toEqual(["holder", "holder", "holder"]);
    holder.signal("SIGTERM");
    await holder.exited;
    const after = cli(["inspect", "--json", "held", ...backends]);
    expect([await after.exited, after.stderr()]).toEqual([0, ""]);
    expect(JSON.parse(after.stdout())).toMatchObject({ state: "free" });
  });

  test("inspect gives the remedy if one backend can't read the key", async ({ cli }) => {
    await servers[2]?.cli("HSET", "ql:{:foreign}:l", "field", "value");
    const run = cli(["inspect", "foreign", ...backends]);
    expect(await run.exited).toBe(0);
    expect(run.stderr()).toMatch(/^quorum-lock: warning: c failed .*dedicated prefix[^\n]*\n$/);
    await servers[2]?.cli("DEL", "ql:{:foreign}:l");
  });

  test("inspect distinguishes orphaned, contended and free locks from held ones", async ({ cli }) => {
    await leave("orphaned", [1]);
    await leave("torn", [0], "a".repeat(32));
    await leave("torn", [1], "b".repeat(32));
    await hold(cli, "haunted");
    await servers[2]?.cli("SET", "ql:{:haunted}:l", `${OTHER}|1795500000000000`, "PX", 60_000);
    const reports = await Promise.all(
      ["orphaned", "torn", "haunted", "never"].map(async (key) => {
        const run = cli(["inspect", "--json", key, ...backends]);
        expect([await run.exited, run.stderr()]).toEqual([0, ""]);
        const { state, backends: views } = JSON.parse(run.stdout()) as PrintedReport;
        return [state, ...views.map(({ kind, role }) => role ?? kind)];
      }),
    );
    expect(reports).toEqual([
      ["orphan", "free", "orphan", "free"],
      ["contended", "rival", "rival", "free"],
      ["held", "holder", "holder", "orphan"],
      ["free", "free", "free", "free"],
    ]);
  });

  test("list shows all locks with their state, those of a prefix alone, and its table is plain text in a pipe", async ({
    cli,
  }) => {
    await leave("list:orphan", [0]);
    await leave("list:with space\u001b[31m", [0, 1]);
    await hold(cli, "list:held");
    const run = cli(["list", "list:", ...backends]);
    expect([await run.exited, run.stderr()]).toEqual([0, ""]);
    // oxlint-disable-next-line no-control-regex -- there must be none, also none that a key brought along
    expect(run.stdout()).not.toMatch(/\x1b/);
    const rows = run
      .stdout()
      .trimEnd()
      .split("\n")
      .map((row) => row.split(/ {2,}/));
    const [time, token] = [expect.stringMatching(/^\d\w+$/), expect.stringMatching(/^\d{16}$/)];
    const owner = expect.stringMatching(/^owner [0-9a-f]{8}$/);
    expect(rows).toEqual([
      ["KEY", "STATUS", "HOLDER", "AGE", "EXPIRES", "WAITING", "BACKENDS", "TOKEN"],
      ["list:orphan", "leftover", owner, "-", time, "-", "1 of 3", "-"],
      ["list:held", "held", expect.stringMatching(/^\S+:\d+$/), time, time, "-", "3 of 3", token],
      [String.raw`$'list:with space\x1b\x5b31m'`, "held", owner, "-", time, "-", "2 of 3", "-"],
    ]);
    const none = cli(["list", "nothing:", ...backends]);
    expect([await none.exited, none.stdout(), none.stderr()]).toEqual([0, "", ""]);
    const json = cli(["list", "--json", "list:", ...backends]);
    expect(await json.exited).toBe(0);
    const listed = JSON.parse(json.stdout()) as {
      readonly reports: readonly PrintedReport[];
      readonly complete: boolean;
    };
    expect([listed.reports.map(({ state }) => state), listed.complete]).toEqual([
      ["orphan", "held", "held"],
      true,
    ]);
    const cut = cli(["list", "list:", "--limit", "2", ...backends]);
    expect(await cut.exited).toBe(0);
    expect(cut.stdout().trimEnd().split("\n").slice(1)).toHaveLength(2);
    expect(cut.stderr()).toContain("--limit");
  });

  test("list shows problems first, then the locks that are waited for", async ({ cli }) => {
    await leave("live:orphan", [0]);
    await hold(cli, "live:a-young");
    await hold(cli, "live:busy");
    cli(["run", ...backends, "--key", "live:busy", "--wait", "60s", "--", "true"]);
    let table = "";
    await waitUntil({ what: "the waiter is listed", timeoutMs: 20_000, detail: () => table }, async () => {
      const run = cli(["list", "live:", ...backends]);
      await run.exited;
      table = run.stdout();
      return /live:busy +held +\S+ +\S+ +\S+ +1 +3 of 3/.test(table);
    });
    expect(table).toMatch(/^KEY .*\nlive:orphan .*\nlive:busy .*\nlive:a-young /);
  });
});
