import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { CONFIGURATIONS } from "../../../spec/configurations.mjs";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const MODULES = readdirSync(`${ROOT}spec`).filter(
  (file) => file.endsWith(".tla") && file !== "SameAnswers.tla",
);

test("each rule of the specification is disabled by some check", () => {
  const texts = MODULES.map((file) => readFileSync(`${ROOT}spec/${file}`, "utf8")).join("\n");
  const rules = new Set([...texts.matchAll(/Rule\("(.*?)"\)/g)].map(([, rule]) => rule));
  const leftOut = new Set(Object.values(CONFIGURATIONS).flatMap(({ without }) => without ?? []));
  expect(rules.size).toBeGreaterThan(20);
  expect(leftOut).toEqual(rules);
});
