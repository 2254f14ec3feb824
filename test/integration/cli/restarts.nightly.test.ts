// What an operator sees and does around restarts: the first minute on new servers, and a rolling restart of
// idle ones.
import { expect } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { DOCUMENTED_ACL as aclLines } from "../../support/servers/documented-acl.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { STOCK_PERSISTENCE } from "../../support/servers/start-redis.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { backendsOf, test } from "./running-cli.js";

const oneLine = (text: string): string => text.replace(/\s+/g, " ");

await describeWithServer("redis-7", "servers that have just started", (server) => {
  test.concurrent("make check fail, run advise waiting, and a late init change nothing", async ({
    cli,
    redises,
  }) => {
    const backends = backendsOf(await redises(3, { server, aclLines }));
    const run = ["run", ...backends, "--key", "k", "--wait", "0", "--", "true"];
    const before = cli(["check", ...backends]);
    expect([await before.exited, oneLine(before.stdout())]).toEqual([
      1,
      expect.stringMatching(
        /the backends have no lock data, and may have lost locks.*run quorum-lock init.*never after a restart.*after the next lock request/,
      ),
    ]);

    const refused = cli(run);
    expect(await refused.exited).toBe(69);
    expect(refused.lines().at(-1)).toMatch(
      /may have lost locks.*quorum-lock init.*never after a restart.*happens once.*init before the first lock/,
    );

    const init = cli(["init", ...backends]);
    expect([await init.exited, oneLine(init.stdout())]).toEqual([
      0,
      expect.stringContaining("never shortens a quarantine"),
    ]);
    const during = cli(["check", ...backends]);
    expect([await during.exited, oneLine(during.stdout())]).toEqual([
      1,
      expect.stringContaining("0 of 3 ready"),
    ]);
  });

  test.concurrent.for([
    ["from a snapshot", "kept"],
    ["empty", "lost"],
  ] as const)(
    "vote again after the runbook's restart on an idle day, if they come back %s",
    async ([, data], { cli, redises }) => {
      const servers = await redises(3, { server, args: STOCK_PERSISTENCE, aclLines });
      await initServers(servers, { maxValidityMs: 1_000 });
      const options = [...backendsOf(servers), "--max-validity", "1s"];
      const check = async (...more: readonly string[]): Promise<string> => {
        const run = cli(["check", ...more, ...options]);
        await run.exited;
        return oneLine(run.stdout());
      };
      const [first = expect.fail("no server")] = servers;
      await first.cli("SAVE");
      await first.restart(data);
      const record = await first.cli("GET", "ql:meta");

      const readOnly = await check("--read-only");
      expect(readOnly).toContain("run quorum-lock check without --read-only");
      expect(readOnly).not.toContain(": wait");
      expect(await first.cli("GET", "ql:meta")).toBe(record);

      expect(await check()).toMatch(/wait \ds before you restart the next server/);
      await waitUntil({ what: "three votes", timeoutMs: 60_000 }, async () =>
        (await check("--read-only")).includes("3 of 3 ready, 2 needed; the next server may restart now"),
      );
    },
  );

  test.concurrent.for([
    ["--max-validity", "", ["--max-validity", "5s"]],
    ["durable", "?durable=true", []],
  ] as const)(
    "get no membership from a check with the wrong %s",
    async ([, query, options], { cli, redises }) => {
      const servers = await redises(3, { server, aclLines });
      await initServers(servers);
      await servers[0]?.restart("lost");

      await cli([
        "check",
        ...backendsOf(servers.slice(0, 1), query),
        ...backendsOf(servers.slice(1)),
        ...options,
      ]).exited;
      expect(await servers[0]?.cli("EXISTS", "ql:meta")).toBe(0);
    },
  );
});
