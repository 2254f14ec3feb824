// `quorum-lock run` right after a restart of its only server.
import { expect, onTestFinished } from "vitest";
import { describeWithServer } from "../../support/servers/needs.js";
import { startRedises } from "../../support/servers/redis-server.js";
import { backendsOf, test } from "./running-cli.js";

await describeWithServer("redis-7", "quorum-lock run", (server) => {
  test("waits out a quarantine, unless --wait is given", { timeout: 90_000 }, async ({ cli }) => {
    const servers = await startRedises(1, { server, args: ["--appendonly", "yes"] });
    onTestFinished(() => servers[0]?.stop());
    // The default wait is 11 seconds, and the quarantine 16.
    const args = ["run", ...backendsOf(servers), "--ttl", "1s", "--max-validity", "14s"];
    // The server has just started, so its first lock waits too.
    expect(await cli([...args, "--key", "k", "--", "true"]).exited).toBe(0);

    await servers[0]?.restart("kept");
    const runs = [
      ["--key", "a"],
      ["--key", "b", "--permits", "2"],
      ["--key", "c", "--wait", "11s"],
    ].map((more) => cli([...args, ...more, "--", "true"]));
    expect(await Promise.all(runs.map((run) => run.exited))).toEqual([0, 0, 69]);
  });
});
