import { expect, test } from "vitest";
import { openLocker } from "../../../src/config/index.js";
import { messageOf, read } from "./sources.js";

test.each([
  ["PREFIX", "pass --prefix, or set prefix in quorum-lock.yaml"],
  ["NAMESPACE", "pass --prefix"],
  ["TLS", "QUORUM_LOCK_BACKEND_1_TLS and"],
  ["SSL", "QUORUM_LOCK_BACKEND_1_TLS and"],
  ["TLS_CA_FILE", "QUORUM_LOCK_BACKEND_1_TLS_CA and"],
  ["PASSWORD", "QUORUM_LOCK_BACKEND_1_PASSWORD and"],
  ["REDIS_PASSWORD", "QUORUM_LOCK_BACKEND_1_PASSWORD and"],
  ["BACKEND_PASSWORD", "QUORUM_LOCK_BACKEND_1_PASSWORD and"],
  ["KEY_PREFIX", "QUORUM_LOCK_BACKEND_1_KEY_PREFIX and"],
  ["TABLE", "QUORUM_LOCK_BACKEND_1_TABLE and"],
  ["TTL_MS", "did you mean QUORUM_LOCK_TTL?"],
  ["DEFAULT_TTL", "did you mean QUORUM_LOCK_TTL?"],
  ["ttl", "did you mean QUORUM_LOCK_TTL?"],
  ["TLL", "did you mean QUORUM_LOCK_TTL?"],
  ["WAIT_MS", "did you mean QUORUM_LOCK_WAIT?"],
  ["MAX_VALIDITY_MS", "did you mean QUORUM_LOCK_MAX_VALIDITY?"],
  ["MAXVALIDITYMS", "did you mean QUORUM_LOCK_MAX_VALIDITY?"],
  ["CONFIG_FILE", "did you mean QUORUM_LOCK_CONFIG?"],
  ["MIN_HOLD_MS", "pass --min-hold to quorum-lock run"],
  ["PERMITS", "pass --permits to quorum-lock run"],
  ["REDIS_URL", "did you mean QUORUM_LOCK_BACKENDS?"],
  ["CONNECTION_STRING", "did you mean QUORUM_LOCK_BACKENDS?"],
  ...["SCHEMA", "CERT", "KEEP_ALIVE", "POOL_SIZE", "RETRIES"].map((words) => [words, "configuration.md"]),
  ["BACKEND_1", "did you mean QUORUM_LOCK_BACKENDS?"],
  ["BACKEND_01_PASSWORD", "did you mean QUORUM_LOCK_BACKEND_1_PASSWORD?"],
  ["BACKENDS_2_PREFIX", "did you mean QUORUM_LOCK_BACKEND_2_PREFIX?"],
  ["BACKEND_1_TTL", "did you mean QUORUM_LOCK_TTL?"],
  ["BACKEND_1_COLOUR", "use one of a backend's properties: NAME, USER"],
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
  ["an application", "VERSION ENABLED JOB_NAME"],
  ["our tests", "ALL_KEYS BUILT DIST GUARD_WRITES KIND MAIN PLANTED RANDOM_SEEDS RESOLVED"],
  ["our scripts", "SCENARIO SEED SERVER_SOURCES SITE_BUILT SUMMARY"],
])("accepts the variables of %s", (_, names) => {
  const env = Object.fromEntries(names.split(" ").map((words) => [`QUORUM_LOCK_${words}`, "1"]));
  expect(read({ env })).toEqual(read({}));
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
