// Settings that decide where the locks are: the prefix, and the path of a SQLite file.
import { mkdirSync, readdirSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { ServerChange } from "../../../src/core/admin/change-plan.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { useDeployment } from "./deployment.js";
import { MAIN, test } from "./running-cli.js";

const JOB = ["--key", "k", "--", "echo", "ran"];

test.for([
  ["option --backend", ["run", "--backend", "sqlite:locks.db", ...JOB], {}],
  ["variable QUORUM_LOCK_BACKENDS", ["list"], { QUORUM_LOCK_BACKENDS: "sqlite:./locks.db" }],
  ["option --remove", ["change-servers", "--backend", "memory:", "--remove", "sqlite:locks.db"], {}],
] as const)("refuses a relative SQLite path in the %s", async ([place, args, env], { cli, folder }) => {
  const run = cli(args, { cwd: folder, env });
  expect([await run.exited, run.stdout(), readdirSync(folder)]).toEqual([64, "", []]);
  expect(run.stderr()).toContain(
    `${place} must be a URL with an absolute path, such as sqlite:${realpathSync(folder)}/locks.db,`,
  );
});

test("the absolute URL that it prints works, and so does a relative path in the file", async ({
  cli,
  folder,
}) => {
  const cwd = join(folder, "50% #1");
  mkdirSync(cwd);
  const refused = cli(["run", "--backend", "sqlite:locks.db", ...JOB], { cwd });
  await refused.exited;
  const advised = cli(["run", "--backend", /such as (\S+),/.exec(refused.stderr())?.[1] ?? "", ...JOB]);
  expect([await advised.exited, advised.stdout()]).toEqual([0, "ran\n"]);
  expect(readdirSync(cwd)).toContain("locks.db");

  writeFileSync(join(cwd, "quorum-lock.yaml"), "backends:\n  - sqlite:locks.db\n");
  const fromFile = cli(["run", ...JOB], { cwd });
  expect([await fromFile.exited, fromFile.stdout()]).toEqual([0, "ran\n"]);
});

test("run refuses QUORUM_LOCK_PREFIX", async ({ cli }) => {
  const run = cli(["run", "--backend", "memory:", ...JOB], { env: { QUORUM_LOCK_PREFIX: "staging" } });
  expect([await run.exited, run.stdout()]).toEqual([64, ""]);
  expect(run.stderr()).toContain("variable QUORUM_LOCK_PREFIX is not a setting: unset it, and pass --prefix");
});

test("a nested run accepts the variables of the outer one", async ({ cli, folder }) => {
  const inner = [process.execPath, MAIN, "run", ...JOB];
  const run = cli(["run", "--key", "outer", "--permits", "2", "--", ...inner], {
    env: { QUORUM_LOCK_BACKENDS: `sqlite:${folder}/locks.db` },
  });
  expect([await run.exited, run.stdout()]).toEqual([0, "ran\n"]);
});

await describeWithServer("redis-7", "--prefix", (server) => {
  const { backends, leave } = useDeployment(server);
  const staging = ["--prefix", "staging"];

  test("gives staging its own locks on production's servers", async ({ cli }) => {
    await leave("k", [0, 1, 2]);
    expect(await cli(["init", ...staging, ...backends]).exited).toBe(0);
    const run = cli(["run", ...staging, ...backends, "--wait", "0", ...JOB]);
    expect([await run.exited, run.stdout()]).toEqual([0, "ran\n"]);
  });

  test("applies to --remove, so that production keeps its membership", async ({ cli }) => {
    const other = ["--prefix", "other"];
    expect(await cli(["init", ...other, ...backends]).exited).toBe(0);
    const moved = [...backends.slice(0, 4), "--remove", backends[5] ?? ""];
    const change = cli(["change-servers", "--dry-run", "--json", ...other, ...moved]);
    expect([await change.exited, change.stderr()]).toEqual([0, ""]);
    const { from } = JSON.parse(change.stdout()) as ServerChange;
    expect(from.flatMap(({ servers }) => servers.map((each) => each.split("/").at(-1)))).toEqual([
      "other",
      "other",
      "other",
    ]);
  });
});
