// Questions and colours appear in a terminal, but not in a pipe.
import { expect } from "vitest";
import { describeWithServer } from "../../support/servers/needs.js";
import { useDeployment } from "./deployment.js";
import { cliInTerminal } from "./in-terminal.js";
import { test } from "./running-cli.js";

// oxlint-disable-next-line no-control-regex -- what colours are made of
const COLOUR = /\x1b\[(1|2|31|32|33)m/;
// oxlint-disable-next-line no-control-regex
const CODE = /\x1b/;

await describeWithServer("redis-7", "the command line in a terminal", (server) => {
  const { servers, backends, leave } = useDeployment(server);
  const stored = (key: string): Promise<unknown> | undefined => servers[0]?.cli("EXISTS", `ql:{:${key}}:l`);

  test("release asks, takes anything but yes for no, and says that nothing was changed", async () => {
    await leave("asked", [0, 1, 2]);
    for (const answer of ["n\n", "\n", "yo\n", "\u0004"]) {
      const terminal = cliInTerminal(["release", "asked", "--force", ...backends]);
      await terminal.shows(/This does not stop the holder: (.*\n)+Force-release it\? \[y\/N\] $/);
      terminal.type(answer);
      expect(await terminal.exited).toBe(1);
      expect(terminal.text()).toMatch(/nothing was changed\. To confirm, answer y or add --yes\n/);
      expect(await stored("asked")).toBe(1);
    }
    const terminal = cliInTerminal(["release", "asked", "--force", ...backends]);
    await terminal.shows(/\[y\/N\] $/);
    terminal.type("y\n");
    expect(await terminal.exited).toBe(0);
    expect(terminal.text()).toMatch(/asked was force-released; 3 of 3 backends confirmed/);
    expect(await stored("asked")).toBe(0);
  });

  test("release spares a holder that has taken the key while the question was open", async () => {
    await leave("moved", [0, 1, 2], "stuck:stuck-host");
    const terminal = cliInTerminal(["release", "moved", "--force", ...backends]);
    await terminal.shows(/stuck-host[^]*\[y\/N\] $/);
    await leave("moved", [0, 1, 2], "healthy:healthy-host");
    terminal.type("y\n");
    expect(await terminal.exited).toBe(75);
    expect(terminal.text()).toMatch(/held by healthy-host[^]*nothing was released/);
    expect(await stored("moved")).toBe(1);
  });

  test("release succeeds if the lock has ended while the question was open", async () => {
    await leave("ended", [0, 1, 2]);
    const terminal = cliInTerminal(["release", "ended", "--force", ...backends]);
    await terminal.shows(/\[y\/N\] $/);
    for (const each of servers) await each.cli("DEL", "ql:{:ended}:l");
    terminal.type("y\n");
    expect(await terminal.exited).toBe(0);
    expect(terminal.text()).toContain("ended is free: its lock ended before it could be released");
  });

  test("Ctrl-C at a question changes nothing", async () => {
    await leave("interrupted", [0, 1, 2]);
    const terminal = cliInTerminal(["release", "interrupted", "--force", ...backends]);
    await terminal.shows(/\[y\/N\] $/);
    terminal.type("\u0003");
    expect(await terminal.exited).toBe(130);
    expect(await stored("interrupted")).toBe(1);
  });

  test("has colours, but none with NO_COLOR or TERM=dumb", async () => {
    const coloured = cliInTerminal(["inspect", "k", ...backends]);
    expect(await coloured.exited).toBe(0);
    expect(coloured.seen()).toMatch(COLOUR);
    const plain = cliInTerminal(["inspect", "k", ...backends], { env: { NO_COLOR: "1" } });
    expect(await plain.exited).toBe(0);
    expect(plain.seen()).not.toMatch(COLOUR);
    const dumb = cliInTerminal(["check", "--read-only", ...backends], { env: { TERM: "dumb" } });
    expect(await dumb.exited).toBe(0);
    expect(dumb.seen()).not.toMatch(CODE);
  });
});
