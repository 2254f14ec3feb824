import { createHook } from "node:async_hooks";
import { expect, onTestFinished, test } from "vitest";
import { currentContext } from "../../../../src/core/runtime/async-context.js";

test("a context tells Jest's --detectOpenHandles that it keeps nothing running", () => {
  // Jest asks whether the method exists as soon as the resource is created.
  const answers: unknown[] = [];
  const hook = createHook({
    init(_id, type, _trigger, resource: { hasRef?(): boolean }) {
      if (type === "quorum-lock") answers.push(resource.hasRef?.());
    },
  }).enable();
  onTestFinished(() => void hook.disable());

  currentContext();
  expect(answers).toEqual([false]);
});
