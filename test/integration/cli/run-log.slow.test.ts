// `quorum-lock run` with a log, and with retries.
import { join } from "node:path";
import { expect } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { runArgs, test, type RunningCli } from "./running-cli.js";

/** Throws if any line isn't JSON. */
async function endOf(run: RunningCli): Promise<readonly unknown[]> {
  const code = await run.exited;
  const lines = run.rawStderr().trimEnd().split("\n");
  return [code, ...lines.map((line): unknown => JSON.parse(line))];
}

await describeWithServer("redis-7", "quorum-lock run --log-level info", () => {
  test("logs a run, a skip, a failed command and its final error as JSON", async ({ cli, redises }) => {
    const servers = await redises(3);
    await initServers(servers);
    const run = (options: string, ...command: readonly string[]): Promise<readonly unknown[]> =>
      endOf(cli(runArgs(servers, `--log-level info ${options}`, command)));

    expect(await run("--key k --min-hold 5m", "true")).toMatchObject([
      0,
      { level: 30, lockEvent: "commandStarted", key: "k", token: expect.any(Number) },
      { level: 30, lockEvent: "commandEnded", key: "k", exitCode: 0, durationMs: expect.any(Number) },
    ]);
    expect(await run("--key k --min-hold 5m", "true")).toMatchObject([
      0,
      { level: 30, lockEvent: "commandSkipped", key: "k" },
    ]);
    expect(await run("--key a --key b", "false")).toMatchObject([
      1,
      { lockEvent: "commandStarted" },
      { level: 50, lockEvent: "commandEnded", exitCode: 1, tokens: { a: expect.any(Number) } },
    ]);
    expect(await run("--key k --wait 0", "true")).toMatchObject([
      75,
      { level: 50, code: "LOCK_HELD", exitCode: 75, msg: expect.stringContaining('lock "k" is held') },
    ]);

    const retrying = cli(
      runArgs(servers, "--log-level debug --key k --retry-count 2 --retry-delay 10ms", ["true"]),
    );
    expect(await retrying.exited).toBe(75);
    expect(retrying.log().filter(({ lockEvent }) => lockEvent === "acquireFailed")).toMatchObject([
      { attempts: 3 },
    ]);
  });

  test("logs an error in the configuration as JSON too", async ({ cli, folder }) => {
    const args = ["run", "--key", "k", "--config", join(folder, "missing.yaml"), "--", "true"];
    const run = cli(args, { env: { QUORUM_LOCK_LOG_LEVEL: "info" } });
    expect(await endOf(run)).toMatchObject([64, { level: 50, code: "INVALID_CONFIG" }]);
  });
});
