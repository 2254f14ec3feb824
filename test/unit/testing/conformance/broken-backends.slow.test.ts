import { expect, test } from "vitest";
import { conformanceCases, missingNeeds } from "../../../../src/testing/conformance.js";
import { brokenBackend, FAULTS } from "./broken-backends.js";
import { virtualSetup, type MakeBackend } from "./virtual-context.js";

/** The names of the cases that fail. */
async function failures(make: MakeBackend): Promise<readonly string[]> {
  const failed: string[] = [];
  for (const each of conformanceCases) {
    const { context, drive } = virtualSetup(make);
    if (missingNeeds(each, context).length > 0) continue;
    const running = each.run(context);
    await (drive?.(running) ?? running).catch(() => failed.push(each.name));
  }
  return failed;
}

const caught = new Set<string>();

test.each(Object.entries(FAULTS))("the conformance list sees a backend that %s", async (_what, fault) => {
  const failed = await failures(brokenBackend(fault));
  expect(failed).not.toEqual([]);
  // A backend that fails nearly everything proves little about a single case.
  if (failed.length < conformanceCases.length / 3) for (const name of failed) caught.add(name);
});

test("the conformance list has no case that cannot fail", () => {
  expect(conformanceCases.map(({ name }) => name).filter((name) => !caught.has(name))).toEqual([]);
});

test("the conformance list has a name of its own for every case", () => {
  expect(new Set(conformanceCases.map(({ name }) => name)).size).toBe(conformanceCases.length);
});
