/** The configuration samples in the docs are valid. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readEnvironment } from "../../src/config/environment.js";
import { docsPages, root } from "./package/installed.js";
import { read } from "../unit/config/sources.js";

const textOf = (page: string): string => readFileSync(join(root, page), "utf8");

test("the example file", () => {
  const yaml = textOf("examples/operating/settings.yaml");
  // Any file that is there, for the certificates and passwords.
  const here = yaml.replaceAll(
    /[\w./-]+\.pem|\/run\/[\w/-]+/g,
    join(root, "test/tools/servers/certificates/ca.pem"),
  );
  const { backends } = read({ yaml: here, env: { REDIS_PASSWORD: "secret" } });
  expect(backends.length).toBeGreaterThan(1);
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

// Test processes and the demo's workers inherit these variables, and then call `openLocker`.
test("no variable that contributors are told to set is rejected as a typo", () => {
  const names = ["CONTRIBUTING.md", "test/README.md"].flatMap(
    (page) => textOf(page).match(/QUORUM_LOCK_\w+/g) ?? [],
  );
  expect(names).not.toEqual([]);
  for (const name of names) expect(() => readEnvironment({ [name]: "1" }), name).not.toThrow();
});
