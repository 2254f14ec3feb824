// The messages for wrong input, and the help.
import { spawnSync } from "node:child_process";
import { expect } from "vitest";
import { COMMANDS } from "./commands.js";
import { dispatch, parse } from "../../../src/operator/cli/dispatch.js";
import { explain } from "../../../src/operator/cli/explain.js";
import { EXIT, EXIT_RULES, signalExitCode } from "../../../src/operator/cli/exit-codes.js";
import { LIMITS } from "../../../src/core/options/limits.js";
import { MAIN, test } from "./running-cli.js";

const RUN = ["run", "--backend", "redis://127.0.0.1:1", "--key", "k"];

const ONE = ["--backend", "redis://127.0.0.1:1"];

const WRONG: readonly (readonly [args: readonly string[], line: RegExp, code?: number])[] = [
  [["rn"], /^unknown command 'rn' \(Did you mean run\?\)$/],
  [["--hlep"], /^unknown option '--hlep' \(Did you mean --help\?\)$/],
  [["toString"], /^unknown command 'toString'/],
  [["demo", "--fsat"], /^unknown option '--fsat' \(Did you mean --fast\?\)$/],
  [["demo", "extra"], /^too many arguments/],
  [["run", "--", "true"], /^required option '--key <KEY>' not specified/],
  [
    ["run", "--config", "no-such.yaml", "--key", "k", "--", "true"],
    /^option --config must be a readable YAML file \(ENOENT\); got "no-such\.yaml"$/,
  ],
  [["run", "--backend", "redis://127.0.0.1:1", "--", "true"], /^required option '--key <KEY>' not specified/],
  [[...RUN], /^the command is missing: add -- followed by the command/],
  [[...RUN, "--"], /^the command is missing/],
  [[...RUN, "true"], /^put -- between the options and the command/],
  [[...RUN, "--", "-x"], /^the command must not begin with a dash; got "-x"/],
  [[...RUN, "--tll", "3s", "--", "true"], /^unknown option '--tll' \(Did you mean --ttl\?\)$/],
  [[...RUN, "--ttl", "--", "true"], /^option --ttl needs a value/],
  [["run", ...ONE, "--key", "--leader", "--", "true"], /^option --key needs a value; write --key=-…/],
  [["run", ...ONE, "--key", "-h", "--", "true"], /^option --key needs a value/],
  [[...RUN, "psql", "-U", "app", "-h", "db"], /^put -- between/],
  [[...RUN, "--password=hunter2", "--", "true"], /^unknown option '--password=…'$/],
  [[...RUN, "-phunter2", "--", "true"], /^unknown option '-p…'$/],
  [[...RUN, "--db.pass=it's\nhunter2", "--", "df", "-h"], /^unknown option '--db.pass=…'$/],
  [[...RUN, "--timeout", "-phunter2", "--", "true"], /^option --timeout needs a value(?!.*hunter2)/],
  [[...RUN, "./job", "--ttl", "5s"], /^put -- between/],
  [[...RUN, "./job", "--", "true"], /^put -- between/],
  [[...RUN, "--tll", "5s", "--", "df", "-h"], /^unknown option '--tll'/],
  [[...RUN, "--tll", "5s", "df", "-h"], /^unknown option '--tll'/],
  [["dashboard", "--demo", ...ONE], /^option '--demo' cannot be used with option '--backend/],
  [[...ONE, "run", "--key", "k", "--", "df", "-h"], /^unknown option '--backend'/],
  [
    ["run", "--backend", "redis://127.0.0.1:1", "--key=", "--", "true"],
    /^option --key must be a non-empty string; got ""$/,
  ],
  [
    [...RUN, "--ttl", "5", "--", "true"],
    /^option --ttl must be a duration with a unit, such as .*; got "5"$/,
  ],
  [[...RUN, "--ttl", "0", "--", "true"], /^option --ttl must be from 1s to 24h; got "0"$/],
  [[...RUN, "--ttl", "25h", "--", "true"], /^option --ttl must be from 1s to 24h; got "25h"$/],
  [[...RUN, "--wait=-1s", "--", "true"], /^option --wait must be a duration .*; got "-1s"$/],
  [
    [...RUN, "--clock-skew", "2m", "--", "true"],
    /^option --clock-skew must be from 0ms to .*\(below --max-validity\); got "2m"$/,
  ],
  [
    [...RUN, "--quorum", "2", "--", "true"],
    /^option --quorum must be a majority of the backends: .*; got "2"$/,
  ],
  [
    [...RUN, "--restart-guard", "yes", "--", "true"],
    /^option --restart-guard must be one of "on", "off"; got "yes"$/,
  ],
  [
    [...RUN, "--log-level", "loud", "--", "true"],
    /^option --log-level must be one of debug, info, warn, error; got "loud"$/,
  ],
  [
    [...RUN, "--kill-grace", "20s", "--", "true"],
    /^option --kill-grace must be at most 16\.8s with --ttl 30s; got 20s\. Use a shorter --kill-grace$/,
  ],
  [
    [...RUN, "--ttl", "1s", "--kill-grace", "400ms", "--", "true"],
    /^option --kill-grace must be at most 358ms with --ttl 1s/,
  ],
  [
    ["run", "--backend", "127.0.0.1:6379", "--key", "k", "--", "true"],
    /^option --backend must be .*redis:\/\//,
  ],
  [
    [...RUN, "--backend", "redis://127.0.0.1:1", "--", "true"],
    /^backends redis:127\.0\.0\.1:1 and redis:127\.0\.0\.1:1 are configured with the same name;.*one failure would count as two$/,
  ],
  [
    [...RUN, "--", "no-such-command"],
    /^command "no-such-command" was not found in PATH; nothing was locked$/,
    127,
  ],
  [
    [...RUN, "--", "./no-such-command"],
    /^command "\.\/no-such-command" was not found; nothing was locked$/,
    127,
  ],
  [[...RUN, "--", "/etc/passwd"], /^command "\/etc\/passwd" is not executable \(chmod \+x\)/, 126],
  [
    [...RUN, ...Array.from({ length: LIMITS.maxKeys }, (_, i) => `--key=${i}`)],
    /^--key can be given at most/,
  ],
  [[...RUN, "--", "/tmp"], /^command "\/tmp" is not a file/, 126],
];

const WRONG_FOR_OPERATORS: typeof WRONG = [
  [["inspect", ...ONE], /^missing required argument 'KEY'$/],
  [["inspect", "a", "b", ...ONE], /^too many arguments/],
  [["inspect", "", ...ONE], /^KEY must be a non-empty string; got ""$/],
  [
    ["inspect", "x".repeat(513), ...ONE],
    /^KEY must be at most 512 bytes in UTF-8; got "xxx.*" \(513 characters\)$/,
  ],
  [["inspect", "é".repeat(257), ...ONE], /^KEY must be at most 512 bytes in UTF-8/],
  [["inspect", "k", "--jsn", ...ONE], /^unknown option '--jsn' \(Did you mean --json\?\)$/],
  [["inspect", "-k", ...ONE], /^unknown option '-k'/],
  [["run", "--key", "a", "echo", "hi"], /^put -- between the options and the command/],
  [["list", "a", "b", ...ONE], /^too many arguments/],
  [["list", "--limit", "0", ...ONE], /^option --limit must be a whole number from 1 to 1000000; got "0"$/],
  [["list", "--limit", "1e3", ...ONE], /^option --limit must be a whole number .*; got "1e3"$/],
  [["release", "k", ...ONE], /^required option '--force' not specified$/],
  [["release", "--force", ...ONE], /^missing required argument 'KEY'/],
  [["release", "k", "--force", "--yes=no", ...ONE], /^unknown option '--yes=…'/],
  [["raise-token", "k", ...ONE], /^required option '--at-least <TOKEN>' not specified/],
  [
    ["raise-token", "k", "--at-least", "-5", ...ONE],
    /^option --at-least needs a value; write --at-least=-… if it begins with a dash/,
  ],
  ...["-5", "0", "1.5", "0x10", "12a", "", "9007199254740991"].map((token): (typeof WRONG)[number] => [
    ["raise-token", "k", `--at-least=${token}`, ...ONE],
    new RegExp(`^option --at-least must be a whole number from 1 to 9007199254740990; got "${token}"$`),
  ]),
  [["init", "now", ...ONE], /^too many arguments/],
  [["quarantine", ...ONE], /^missing required argument 'BACKEND'/],
  [
    ["quarantine", "127.0.0.1:2", ...ONE],
    /^BACKEND must be the name of one of the backends: redis:127\.0\.0\.1:1; got "127\.0\.0\.1:2"; did you mean 127\.0\.0\.1:1\?$/,
  ],
  [["check", "--backend", ""], /^option --backend must be a URL/],
  [["check", ...ONE, "--quorum", "2"], /^option --quorum must be a majority of the backends/],
  [["check", ...ONE, "--max-validity", "soon"], /^option --max-validity must be a duration/],
  [["check", ...ONE, ...ONE], /are configured with the same name;.*one failure would count as two$/],
];

for (const [args, line, code = EXIT.usage.code] of [...WRONG, ...WRONG_FOR_OPERATORS]) {
  test.concurrent(`says in one line what is wrong with: quorum-lock ${args.join(" ").slice(0, 60)}`, async ({
    expect,
  }) => {
    const explained = await dispatch(args).then((exitCode) => ({ exitCode, line: "" }), explain);
    expect(explained).toEqual({ exitCode: code, line: expect.stringMatching(line) as string });
  });
}

test("a value may begin with a dash after =, and what follows -- belongs to the command", () => {
  const { args } = parse(["run", "--key=--k", "--", "job", "--key", "-h", "--"]);
  expect([args.all("key"), args.words]).toEqual([["--k"], ["job", "--key", "-h", "--"]]);
});

test("without a command, prints the help to stderr and fails", async ({ cli }) => {
  const run = cli([]);
  expect([await run.exited, run.stdout(), run.stderr()]).toEqual([64, "", expect.stringMatching(/^Usage/)]);
});

test("release says what to do if no server responds", async ({ cli }) => {
  const run = cli(["release", "x", "--force", "--yes", ...ONE]);
  expect([await run.exited, run.stderr()]).toEqual([
    EXIT.unavailable.code,
    expect.stringMatching(/^[^\n]*ECONNREFUSED.*retry once they respond.*\n$/),
  ]);
});

test("prints that line and nothing else, and ends with the code", async ({ cli }) => {
  const run = cli([...RUN, "--", "no-such-command"]);
  expect([await run.exited, run.stdout(), run.stderr()]).toEqual([
    127,
    "",
    'quorum-lock: command "no-such-command" was not found in PATH; nothing was locked\n',
  ]);
});

for (const args of [
  ["--help"],
  ...COMMANDS.map(({ name }) => [name, "--help"]),
  ["demo", "-h"],
  ["help", "run"],
  ["inspect", "a", "b", "--help"],
  ["run", "--key", "k", "--help"],
]) {
  test.concurrent(`fits its help in 80 columns: quorum-lock ${args.join(" ")}`, async ({ cli, expect }) => {
    const run = cli(args);
    expect([await run.exited, run.stderr()]).toEqual([0, ""]);
    const lines = run.stdout().trimEnd().split("\n");
    if (args[0] !== "demo") expect(lines).toContain("Example:");
    expect(lines.length).toBeGreaterThan(8);
    expect(lines.filter((each) => each.length > 80)).toEqual([]);
  });
}

test.skipIf(process.platform !== "linux")("fails when its output cannot be written", () => {
  const args = ["-c", '"$0" "$1" --version >/dev/full', process.execPath, MAIN];
  const { status, stderr } = spawnSync("sh", args, { encoding: "utf8" });
  expect([status, stderr]).toEqual([70, "quorum-lock: cannot write the output (ENOSPC)\n"]);
});

test("says its version", async ({ cli }) => {
  const run = cli(["--version"]);
  expect([await run.exited, run.stderr()]).toEqual([0, ""]);
  expect(run.stdout()).toMatch(/^\d+\.\d+\.\d+\n$/);
});

test("names every exit code of its own in the help", async ({ cli }) => {
  const run = cli(["run", "--help"]);
  await run.exited;
  for (const { code } of Object.values(EXIT)) expect(run.stdout()).toMatch(new RegExp(`\\b${code}\\b`));
});

test("lists each exit code once", () => {
  const codes = Object.values(EXIT).map(({ code }) => code);
  expect(new Set(codes).size).toBe(codes.length);
  expect([...Object.values(EXIT), ...EXIT_RULES].every(({ meaning }) => meaning.length > 0)).toBe(true);
  expect([signalExitCode("SIGINT"), signalExitCode("SIGTERM"), signalExitCode("SIGKILL")]).toEqual([
    130, 143, 137,
  ]);
});
