/** The GitHub workflows can't run here, so these tests check what they would do. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import { NIGHTLY_PARTS, runsOf } from "../../scripts/nightly-parts.mjs";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

describe("the nightly parts", () => {
  test("are the matrix of the workflow", () => {
    const workflow: unknown = parse(readFileSync(join(ROOT, ".github/workflows/nightly.yml"), "utf8"));
    expect(workflow).toHaveProperty("jobs.test.strategy.matrix.part", NIGHTLY_PARTS);
  });

  test("have each test file exactly once, apart from the reruns with other versions", () => {
    const args = ["node_modules/vitest/vitest.mjs", "list", "--filesOnly", "--json"];
    const listed = JSON.parse(execFileSync(process.execPath, args, { cwd: ROOT, encoding: "utf8" })) as {
      file: string;
    }[];
    const parts = NIGHTLY_PARTS.filter((part) => !/^(oldest|newest)-/.test(part)).map((part) => [
      ...new Set(runsOf(part).flatMap(({ files }) => files)),
    ]);

    // Without any files, vitest would run them all.
    expect(parts).not.toContainEqual([]);
    expect(
      parts
        .flat()
        .map((file) => join(ROOT, file))
        .sort(),
    ).toEqual([...new Set(listed.map(({ file }) => file))].sort());
  });
});
