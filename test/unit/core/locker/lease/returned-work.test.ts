/** The search for work in a large result. `callback-scope.test.ts` has the kinds of work. */
import { expect, test } from "vitest";
import { ReturnedWork } from "../../../../../src/core/locker/lease/returned-work.js";

const nothing = (): void => undefined;
const OBSERVABLE = { subscribe: nothing, pipe: nothing };

test("only the first of many rows gets every probe", () => {
  const asked: PropertyKey[] = [];
  const row = (): object => new Proxy({}, { get: (_, name) => void asked.push(name) });
  expect(ReturnedWork.in(Array.from({ length: 100 }, row))).toBeUndefined();
  expect(asked.filter((name) => name === "then")).toHaveLength(100);
  expect(asked.filter((name) => name === "subscribe")).toHaveLength(1);
});

test.each<[string, unknown]>([
  // oxlint-disable-next-line unicorn/no-thenable -- as execa's subprocess is
  ["a row that has its own then", [{}, { then: nothing }]],
  ["a promise behind rows", [{}, {}, Promise.resolve()]],
  ["a generator behind rows", [{}, {}, [1].values(), (function* () {})()]],
  ["the first item of a later collection", [[{}], new Set([OBSERVABLE])]],
])("work is still found in %s", (_, result) => {
  expect(ReturnedWork.in(result)).toBeDefined();
});

test("collections may contain each other", () => {
  const [a, b]: [unknown[], unknown[]] = [[{}], []];
  a.push(b, a);
  b.push(a, b);
  expect(ReturnedWork.in(a)).toBeUndefined();
});
