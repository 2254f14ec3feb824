/** The configuration samples in the docs are valid. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readEnvironment } from "../../../src/config/environment.js";
import { checkUnknownVariables } from "../../../src/config/unknown-variables.js";
import { docsPages, root } from "../installed.js";
import { described, read } from "../../unit/config/sources.js";

const textOf = (page: string): string => readFileSync(join(root, page), "utf8");

test("the example file", () => {
  const yaml = textOf("examples/operating/settings.yaml");
  // Any file that is there, for the certificates and passwords.
  const here = yaml.replaceAll(
    /[\w./-]+\.pem|\/run\/[\w/-]+/g,
    join(root, "test/support/servers/certificates/ca.pem"),
  );
  const values = described({ yaml: here, env: { REDIS_PASSWORD: "secret" } });
  expect(values.map(({ key }) => key)).toContain("backends[1].url");
});

test("the servers in variables", () => {
  const values = ["README.md", ...docsPages()].flatMap((page) =>
    [...textOf(page).matchAll(/\bQUORUM_LOCK_BACKENDS=('[^']+'|[^\s`]+)/g)].map(([, value = ""]) =>
      value.replaceAll("'", "").replace('"$DATABASE_URL"', "postgres://postgres@127.0.0.1:5432/postgres"),
    ),
  );
  expect(values.length).toBeGreaterThan(9);
  for (const QUORUM_LOCK_BACKENDS of new Set(values)) {
    expect(read({ env: { QUORUM_LOCK_BACKENDS } }).backends.length, QUORUM_LOCK_BACKENDS).toBeGreaterThan(0);
  }
});

/** Whether a locker would refuse this variable, or ignore it with a warning. */
function isUnknown(name: string): boolean {
  const source = readEnvironment({ [name]: "1" });
  try {
    return checkUnknownVariables([source]).length > 0;
  } catch {
    // The refusal is the answer.
    return true;
  }
}

test("every variable that a page or an example names is a setting", () => {
  const examples = readdirSync(join(root, "examples"), { recursive: true, encoding: "utf8" })
    .filter((file) => /\.(ts|mjs|yaml)$/.test(file))
    .map((file) => `examples/${file}`);
  const files = ["README.md", "SKILL.md", "CONTRIBUTING.md", "test/README.md", ...docsPages(), ...examples];
  const unknown = files.flatMap((file) =>
    (textOf(file).match(/\bQUORUM_LOCK_\w+/g) ?? []).filter(isUnknown).map((name) => `${file}: ${name}`),
  );

  expect(unknown).toEqual([]);
  expect(["QUORUM_LOCK_TTL", "QUORUM_LOCK_TLL"].filter(isUnknown)).toEqual(["QUORUM_LOCK_TLL"]);
});
