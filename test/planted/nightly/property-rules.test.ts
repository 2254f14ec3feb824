/** Plants each bug, and expects a test of CI to report the property that it violates. */
import { expect, test } from "vitest";
import { PROPERTIES } from "../../properties/properties.js";
import { RANDOM_SEEDS } from "../../tools/fast-check.js";
import { failuresWith } from "../run-planted.js";
import { PROPERTY_BUGS } from "../property-bugs.js";

test.each(Object.entries(PROPERTY_BUGS))("a property fails if %s", async (_, bug) => {
  const [file, name = bug.violates] = bug.foundBy;
  const only = [`test/properties/${file}.test.ts`, "-t", `^${name}$`];
  // The scenarios of CI, even at night.
  const failures = await failuresWith([bug], only, { [RANDOM_SEEDS]: "0" });
  expect(failures.map(({ message }) => message).join()).toContain(`Not true: ${bug.violates}.`);
});

test("each property has a bug", () => {
  const violated = new Set(Object.values(PROPERTY_BUGS).map(({ violates }) => violates));
  expect(violated).toEqual(new Set(Object.keys(PROPERTIES)));
});
