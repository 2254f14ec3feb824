import { expect, test } from "vitest";
import { FAULT_KINDS } from "./faults.js";
import { drawPlan } from "./plan.js";
import { PROFILES } from "./profiles.js";

test("every kind of fault takes place in some world", () => {
  const seen = new Set<string>();
  for (const name of Object.keys(PROFILES) as (keyof typeof PROFILES)[]) {
    for (let seed = 1; seed <= 3; seed++) for (const { kind } of drawPlan(seed, name).faults) seen.add(kind);
  }
  expect([...seen].sort()).toEqual([...FAULT_KINDS].sort());
});
