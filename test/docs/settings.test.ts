/** The configuration samples in the docs are valid. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { docsPages, root } from "./package/installed.js";
import { described, read } from "../unit/config/sources.js";

const textOf = (page: string): string => readFileSync(join(root, page), "utf8");

test("the example file", () => {
  const yaml = textOf("examples/operating/settings.yaml");
  // Any file that is there, for the certificates and passwords.
  const here = yaml.replaceAll(
    /[\w./-]+\.pem|\/run\/[\w/-]+/g,
    join(root, "test/tools/servers/certificates/ca.pem"),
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
