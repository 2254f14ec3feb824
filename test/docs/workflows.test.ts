import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { NIGHTLY_PARTS } from "../../scripts/nightly-parts.mjs";

test("the nightly workflow runs every part", () => {
  const workflow = readFileSync(new URL("../../.github/workflows/nightly.yml", import.meta.url), "utf8");
  expect(parse(workflow)).toHaveProperty("jobs.test.strategy.matrix.part", NIGHTLY_PARTS);
});
