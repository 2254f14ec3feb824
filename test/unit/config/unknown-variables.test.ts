import { Command } from "commander";
import { expect, test } from "vitest";
import { openLocker } from "../../../src/config/index.js";
import { FIELD_NAMES, flagOf, SETTING_NAMES, upper } from "../../../src/config/schema.js";
import { addCommands } from "../../../src/operator/cli/program.js";
import { messageOf, read } from "./sources.js";

test.each([
  ["PREFIX", "pass --prefix, or set prefix in quorum-lock.yaml"],
  ["NAMESPACE", "pass --prefix"],
  ["TLS", "QUORUM_LOCK_BACKEND_1_TLS and"],
  ["SSL", "QUORUM_LOCK_BACKEND_1_TLS and"],
  ["SSLMODE", "QUORUM_LOCK_BACKEND_1_TLS and"],
  ["prefix ", "pass --prefix"],
  ["URL", "did you mean QUORUM_LOCK_BACKENDS?"],
  ["BACKEND", "did you mean QUORUM_LOCK_BACKENDS?"],
  ["CONFIG_FILE", "did you mean QUORUM_LOCK_CONFIG?"],
  ["ttl", "did you mean QUORUM_LOCK_TTL?"],
  ["BACKEND_PASSWORD", "did you mean QUORUM_LOCK_BACKEND_1_PASSWORD?"],
  ["BACKEND_01_PASSWORD", "did you mean QUORUM_LOCK_BACKEND_1_PASSWORD?"],
  ["BACKENDS_2_PREFIX", "did you mean QUORUM_LOCK_BACKEND_2_PREFIX?"],
  ["BACKEND_1", "list the URLs in QUORUM_LOCK_BACKENDS"],
  ["BACKEND_1_COLOUR", "end in NAME, USER"],
  ...["BACKENDSS", "BAKENDS", "BACKEDNS", "backands"].map((words) => [words, "mean QUORUM_LOCK_BACKENDS?"]),
  ...["CONFG", "CONFIGS", "CONIFG", "KONFIG"].map((words) => [words, "did you mean QUORUM_LOCK_CONFIG?"]),
  ...["PREFX", "PREFFIX", "PERFIX", "_prefik"].map((words) => [words, "pass --prefix"]),
  ...FIELD_NAMES.map((field) => [upper(field), "is not a setting: unset it"]),
])("refuses QUORUM_LOCK_%s with advice, and without showing its value", (words, advice) => {
  const name = `QUORUM_LOCK_${words}`;
  const message = messageOf(() => read({ env: { [name]: "hunter2" }, urls: ["redis://a"] }));
  expect(message).toContain(`variable ${name}`);
  expect(message).toContain(advice);
  expect(message).not.toContain("hunter2");
});

test("refuses the name of each option of run that has no variable, unless the file expands it", () => {
  const others = ["--backend", "--config", "--key", ...SETTING_NAMES.map(flagOf)];
  const run = addCommands(new Command()).commands.find((each) => each.name() === "run");
  const flags = (run?.options ?? []).map(({ long = "" }) => long).filter((flag) => !others.includes(flag));
  expect(flags).toContain("--min-hold");

  for (const flag of flags) {
    const name = `QUORUM_LOCK_${flag.slice(2).replaceAll("-", "_").toUpperCase()}`;
    const env = { [name]: "5" };
    expect(messageOf(() => read({ env }))).toContain(
      `${name} is not a setting: unset it, and pass ${flag} to`,
    );
    expect(read({ env, yaml: `label: \${${name}}` }).warnings).toEqual([]);
  }
});

test.each([
  ["run", "KEY TOKEN TOKENS PERMIT"],
  ["Kubernetes", "SERVICE_HOST SERVICE_PORT SERVICE_PORT_TLS PORT PORT_6379_TCP PORT_6379_TCP_ADDR"],
  ["other Services", "DB_SERVICE_HOST DB_PORT DB_PORT_5432_TCP_PROTO BACKEND_1_SERVICE_HOST"],
  ["Services that are named like a setting", "CONFIG_PORT LEADER_SERVICE_HOST BACKENDS_PORT_80_TCP"],
])("accepts the variables of %s", (_, names) => {
  const env = Object.fromEntries(names.split(" ").map((words) => [`QUORUM_LOCK_${words}`, "1"]));
  expect(read({ env })).toEqual(read({}));
});

test.each([
  ...["SPOOL_DIR", "VERSION", "JOB_NAME", "DOCS_URL", "RETRIES", "TIMEOUT_MS", "LEADER_KEY"].map((words) => [
    words,
    "configuration.md",
  ]),
  ["TLL", "did you mean QUORUM_LOCK_TTL?"],
  ["CONFIRM", "did you mean QUORUM_LOCK_CONFIG?"],
])("only warns about QUORUM_LOCK_%s, without showing its value", (words, hint) => {
  const { warnings } = read({ env: { [`QUORUM_LOCK_${words}`]: "hunter2" }, urls: ["redis://a"] });
  expect(warnings).toEqual([
    expect.stringContaining(`QUORUM_LOCK_${words}" is not a setting, and is ignored`),
  ]);
  expect(warnings[0]).toContain(hint);
  expect(warnings[0]).not.toContain("hunter2");
});

test("takes an empty variable for unset", () => {
  expect(read({ env: { QUORUM_LOCK_PREFIX: "", QUORUM_LOCK_TTL: "  " } })).toEqual(read({}));
});

test("accepts a variable that the file expands, but not one that it merely mentions", () => {
  const env = { QUORUM_LOCK_PREFIX: "staging" };
  const { backends } = read({ env, yaml: "prefix: ${QUORUM_LOCK_PREFIX}", urls: ["redis://a"] });
  expect(backends[0]?.fields.prefix).toBe("staging");
  for (const yaml of ["ttl: 5s # ${QUORUM_LOCK_PREFIX}", "label: $${QUORUM_LOCK_PREFIX}"])
    expect(messageOf(() => read({ env, yaml }))).toContain("QUORUM_LOCK_PREFIX is not a setting");
});

test("openLocker rejects with INVALID_CONFIG", async () => {
  const env = { QUORUM_LOCK_BACKENDS: "memory:", QUORUM_LOCK_PREFIX: "staging" };
  await expect(openLocker({ env, file: false })).rejects.toMatchObject({
    code: "INVALID_CONFIG",
    place: { kind: "variable", name: "QUORUM_LOCK_PREFIX" },
  });
});
