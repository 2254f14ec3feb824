/** Proof that the comparison with the model finds a difference. */
import { expect, test } from "vitest";
import { expectAnswersOfModel } from "./beside-model.js";
import { brokenBackend, FAULTS } from "./broken-backends.js";
import { virtualSetup } from "./virtual-context.js";

test.each([
  "lengthens the lock for a duplicate",
  "raises any grant of its owner",
  "ignores the token of an extension",
  "stores a membership whatever its incarnation",
  "restarts unnoticed",
])("a backend differs from the model if it %s", async (what) => {
  const fault = FAULTS[what] ?? expect.fail("no such fault");
  const setUp = () => virtualSetup(brokenBackend(fault));
  const comparing = expectAnswersOfModel({ setUp, runs: 500, seed: 1, endOnFailure: true });
  await expect(comparing).rejects.toThrow("the model says");
});
