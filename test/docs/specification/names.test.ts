/** The operators of the specification name the functions for which they stand. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import { CONFIGURATIONS } from "../../../spec/configurations.mjs";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const MODULES = readdirSync(`${ROOT}spec`).filter(
  (file) => file.endsWith(".tla") && file !== "SameAnswers.tla",
);

interface Operator {
  readonly name: string;
  /** The line above it. */
  readonly above: string;
}

function operatorsOf(text: string): readonly Operator[] {
  const lines = text.split("\n");
  return lines.flatMap((line, i) => {
    const name = /^(\w+)(\([\w, ]*\))? ==/.exec(line)?.[1];
    return name === undefined ? [] : [{ name, above: lines[i - 1] ?? "" }];
  });
}

/** Those of Protocol.tla below its helpers, and the steps of the others. */
function mustName(file: string, text: string): ReadonlySet<string> {
  if (file === "Protocol.tla") {
    return new Set(operatorsOf(text.slice(text.indexOf("(* ===="))).map(({ name }) => name));
  }
  const next = text.slice(text.indexOf("\nNext =="), text.indexOf("\nSpec =="));
  const isStep = ({ name }: Operator): boolean => new RegExp(`(?<!\\\\in) ${name}\\b`).test(next);
  return new Set(
    operatorsOf(text)
      .filter(isStep)
      .map(({ name }) => name),
  );
}

describe.each(MODULES)("%s", (file) => {
  const text = readFileSync(`${ROOT}spec/${file}`, "utf8");
  const operators = operatorsOf(text);
  const named = mustName(file, text);

  test("says of each rule and step which function it stands for, or that it is the world", () => {
    expect(named.size).toBeGreaterThan(2);
    const silent = operators.filter(
      ({ name, above }) => named.has(name) && !/^\\\* (src\/\S+ \w+|World: .*)$/.test(above),
    );
    expect(silent.map(({ name }) => name)).toEqual([]);
  });

  test("names functions that are in the code", () => {
    const missing = operators.flatMap(({ above }) => {
      const [, path, name] = /^\\\* (src\/\S+) (\w+)$/.exec(above) ?? [];
      if (path === undefined) return [];
      const code = existsSync(`${ROOT}${path}`) ? readFileSync(`${ROOT}${path}`, "utf8") : "";
      const isThere = new RegExp(`(function|class|const) ${name}\\b|^  (async )?#?${name}(<.*>)?\\(`, "m");
      return isThere.test(code) ? [] : [`${path} ${name}`];
    });
    expect(missing).toEqual([]);
  });
});

test("each rule of the specification is disabled by some check", () => {
  const texts = MODULES.map((file) => readFileSync(`${ROOT}spec/${file}`, "utf8")).join("\n");
  const rules = new Set([...texts.matchAll(/Rule\("(.*?)"\)/g)].map(([, rule]) => rule));
  const leftOut = new Set(Object.values(CONFIGURATIONS).flatMap(({ without }) => without ?? []));
  expect(rules.size).toBeGreaterThan(20);
  expect(leftOut).toEqual(rules);
});
