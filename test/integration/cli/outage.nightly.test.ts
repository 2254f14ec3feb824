// What every command says when backends are down.
import { expect } from "vitest";
import { describeWithServer } from "../../support/servers/needs.js";
import { useDeployment } from "./deployment.js";
import { test, type RunningCli } from "./running-cli.js";

const OPERATOR_COMMANDS = [
  "list",
  "inspect nightly",
  "release other --force --yes",
  "raise-token other --at-least 5",
];
const RUN = "run --key nightly --min-hold 10m";

await describeWithServer("redis-7", "with backends down", (server) => {
  const { servers, backends } = useDeployment(server);

  async function finish(cli: (args: readonly string[]) => RunningCli, command: string) {
    const running = cli([
      ...command.split(" "),
      ...backends,
      ...(command.startsWith("run ") ? ["--", "true"] : []),
    ]);
    const code = await running.exited;
    // A busy host may take over a second to connect.
    return { command, code, stderr: running.stderr().replace(/^quorum-lock: waiting to connect .*\n/gm, "") };
  }

  test("the operator's commands warn about one, and a skipped run stays silent", async ({ cli }) => {
    expect((await finish(cli, RUN)).code).toBe(0);
    await servers[2]?.kill();

    // One at a time: with no backend to spare, a process that is starved of CPU would lose its quorum.
    const skipped = await finish(cli, RUN);
    const others = [];
    for (const command of OPERATOR_COMMANDS) others.push(await finish(cli, command));

    expect(skipped).toMatchObject({ code: 0, stderr: "" });
    const warning = /^quorum-lock: warning \(2 of 3 ready, 2 needed\): c failed .*ECONNREFUSED.*\n$/;
    expect(others).toEqual(
      OPERATOR_COMMANDS.map((command) => ({ command, code: 0, stderr: expect.stringMatching(warning) })),
    );
  });

  test("every command says that the quorum is lost, and names both the dead server and the frozen one", async ({
    cli,
  }) => {
    await servers[2]?.kill();
    await servers[1]?.freeze();
    const commands = [...OPERATOR_COMMANDS, "change-servers --yes", "init --yes", RUN];

    const results = await Promise.all(commands.map((each) => finish(cli, each)));

    for (const { command, code, stderr } of results) {
      const lastLine = stderr.trimEnd().split("\n").at(-1);
      expect(code, `${command}: ${stderr}`).toBe(69);
      expect(lastLine, command).toMatch(/no quorum \([01] of 3 ready, 2 needed\)|no quorum for lock/);
      for (const name of ["b", "c"])
        expect(lastLine, command).toMatch(new RegExp(` ${name} (failed|did not respond)`));
    }
  });
});
