// `quorum-lock run` without the lock: one line with the reason and the next step, an exit code, and no
// command.
import { cpSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect } from "vitest";
import { DEPENDENCIES, linkPackages } from "../../package/installed.js";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startTcpProxy } from "../../support/servers/tcp-proxy.js";
import { backendsOf, MAIN, test, type RunningCli } from "./running-cli.js";

await describeWithServer("redis-7", "quorum-lock run that is refused", (server) => {
  test("says that the password is wrong, without showing it", async ({ cli, redises }) => {
    const [redis] = await redises(1, { server, password: "right" });
    const url = `redis://:wr%40ng@127.0.0.1:${redis?.port}`;
    const run = cli(["run", "--backend", url, "--key", "k", "--wait", "0", "--", "echo", "ran"]);
    const line = await refusal(run, 69);
    expect(line).toMatch(/wrong username or password.*Check the username and password/);
    expect(line).not.toMatch(/wr(%40|@)ng/);
    await initServers([String(redis?.url)]);
    const right = cli(["run", "--backend", `${redis?.url}?name=only`, "--key", "k", "--", "true"]);
    expect([await right.exited, right.stderr()]).toEqual([0, ""]);
  });

  test("does not wait for a wrong password to become right", async ({ cli, redises }) => {
    const servers = [...(await redises(2, { server, password: "right" })), ...(await redises(1, { server }))];
    const urls = servers.map(({ port }, i) =>
      i < 2 ? `redis://:wrong@127.0.0.1:${port}` : `redis://127.0.0.1:${port}`,
    );
    const backends = urls.flatMap((url) => ["--backend", url]);
    const startedMs = performance.now();
    const run = cli(["run", ...backends, "--key", "k", "--wait", "1m", "--", "echo", "ran"]);
    expect([await run.exited, run.stdout()]).toEqual([69, ""]);
    expect(performance.now() - startedMs).toBeLessThan(50_000);
    const names = servers.slice(0, 2).map(({ port }) => `redis:127.0.0.1:${port}`);
    expect(run.stderr()).toContain(`${names.join(" and ")} failed (wrong username`);
    expect(run.stderr()).toMatch(/Check the username and password\n$/);
  });

  test("shows the difference and the remedy, as check does", async ({ cli, redises }) => {
    const servers = await redises(3, { server });
    await initServers(servers);
    const one = backendsOf(servers.slice(0, 1));
    const addresses = servers.map(({ port }) => `localhost:${port}/0/ql`);

    const check = cli(["check", ...one]);
    expect(await check.exited).toBe(1);
    const line = await refusal(cli(["run", ...one, "--key", "k", "--", "echo", "ran"]), 64);
    for (const text of [line, check.stdout().replace(/\s+/g, " ")]) {
      expect(text).toContain(
        `it also expects ${addresses.slice(1).toSorted().join(" and ")}, which this client lacks`,
      );
      expect(text).toMatch(
        /Correct this client's configuration\. .*change-servers.*unrelated application its own prefix, see \S+\/runbook\.md/,
      );
    }
  });

  test("prints the listId with which a host may use other names for the servers", async ({
    cli,
    redises,
  }) => {
    const servers = await redises(3, { server });
    await initServers(servers);
    const tunnels = await Promise.all(servers.map(({ port }) => startTcpProxy({ targetPort: port })));
    try {
      const backends = tunnels.flatMap(({ port }) => ["--backend", `redis://127.0.0.1:${port}`]);
      const run = (...more: readonly string[]): RunningCli =>
        cli(["run", ...backends, ...more, "--key", "k", "--", "true"]);
      const [, listId = ""] = /\(listId "(\w+)"\)/.exec(await refusal(run(), 64)) ?? [];
      expect(await run("--list-id", listId).exited).toBe(0);
    } finally {
      await Promise.all(tunnels.map((each) => each.close()));
    }
  });

  test("speaks through a unix socket", async ({ cli, redises, folder }) => {
    const socket = join(folder, "redis.sock");
    await redises(1, { server, args: ["--unixsocket", socket] });
    await initServers([`redis+unix://${socket}`]);
    const run = cli([
      "run",
      "--backend",
      `redis+unix://${socket}?name=sock`,
      ..."--key k -- echo ran".split(" "),
    ]);
    expect([await run.exited, run.stdout(), run.stderr()]).toEqual([0, "ran\n", ""]);
  });
});

test("says what to install when ioredis is missing", async ({ cli, folder }) => {
  const alone = join(folder, "node_modules", "quorum-lock");
  mkdirSync(alone, { recursive: true });
  cpSync(dirname(dirname(MAIN)), join(alone, "dist"), { recursive: true });
  cpSync(join(dirname(dirname(dirname(MAIN))), "package.json"), join(alone, "package.json"));
  await linkPackages(folder, DEPENDENCIES);
  const main = join(alone, "dist", "bin", "main.js");
  const run = cli(["run", "--backend", "redis://127.0.0.1:1", "--key", "k", "--", "true"], { main });
  expect(await refusal(run, 64)).toMatch(/this backend needs the package ioredis, .* npm install ioredis/);
  await linkPackages(folder, ["ioredis"]);
  const installed = cli(["inspect", "k", "--backend", "redis://127.0.0.1:1"], { main });
  expect(await installed.exited).toBe(69);
  expect(installed.stdout()).toContain("ECONNREFUSED");
  // The demo needs no client.
  expect(await cli(["demo", "--fast"], { main }).exited).toBe(0);
});

/** The message of a refused run. */
async function refusal(run: RunningCli, code: number): Promise<string> {
  expect(`${await run.exited} ${run.stderr()}`).toMatch(new RegExp(`^${code} quorum-lock: [^\n]+\n$`));
  expect(run.stdout()).toBe("");
  return run.stderr().trimEnd();
}
