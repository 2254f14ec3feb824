import { expect, test } from "vitest";
import { openLocker } from "../../../src/config/index.js";
import { FIELD_NAMES, upper } from "../../../src/config/schema.js";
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
  ...FIELD_NAMES.map((field) => [upper(field), "is not a setting: unset it"]),
])("refuses QUORUM_LOCK_%s with advice, and without showing its value", (words, advice) => {
  const name = `QUORUM_LOCK_${words}`;
  const message = messageOf(() => read({ env: { [name]: "hunter2" }, urls: ["redis://a"] }));
  expect(message).toContain(`variable ${name}`);
  expect(message).toContain(advice);
  expect(message).not.toContain("hunter2");
});

test.each([
  ["run", "KEY TOKEN TOKENS PERMIT"],
  ["Kubernetes", "SERVICE_HOST SERVICE_PORT SERVICE_PORT_TLS PORT PORT_6379_TCP PORT_6379_TCP_ADDR"],
  ["other Services", "DB_SERVICE_HOST DB_PORT DB_PORT_5432_TCP_PROTO BACKEND_1_SERVICE_HOST"],
])("accepts the variables of %s", (_, names) => {
  const env = Object.fromEntries(names.split(" ").map((words) => [`QUORUM_LOCK_${words}`, "1"]));
  expect(read({ env })).toEqual(read({}));
});

test.each([
  ...["SPOOL_DIR", "VERSION", "JOB_NAME", "DOCS_URL", "RETRIES"].map((words) => [words, "configuration.md"]),
  ["TLL", "did you mean QUORUM_LOCK_TTL?"],
  ["BACKENDSS", "did you mean QUORUM_LOCK_BACKENDS?"],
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
