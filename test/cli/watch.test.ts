// A watched lock that does not change.
import { expect, test, vi } from "vitest";
import { onChange } from "../../src/operator/cli/output/watch.js";
import { field } from "../../src/operator/cli/output/json.js";

test("is reprinted periodically, because a closed pipe is only noticed on a write", () => {
  vi.useFakeTimers({ toFake: ["performance"] });
  const textOf = vi.fn(() => "");
  const show = onChange({ leftMs: field<number>("integer", "", Number) }, textOf);
  for (let seconds = 0; seconds <= 60; seconds++) {
    show(seconds);
    vi.advanceTimersByTime(1_000);
  }
  vi.useRealTimers();
  expect(textOf).toHaveBeenCalledTimes(3);
});
