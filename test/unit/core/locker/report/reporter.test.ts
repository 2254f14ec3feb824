/** The one route that every warning takes. */
import { expect, test } from "vitest";
import type { Logger, Warning } from "../../../../../src/index.js";
import { Reporter } from "../../../../../src/core/locker/report/reporter.js";
import { processSystem } from "../../../../../src/core/locker/time/system.js";

const WARNING: Warning = { code: "LONG_WAIT", message: "two holders", key: "a" };

function reporterWith(logger?: Logger): { reporter: Reporter; printed: Warning[] } {
  const printed: Warning[] = [];
  return { reporter: new Reporter(logger, processSystem, (warning) => printed.push(warning)), printed };
}

test("a warning is only printed while nobody listens", () => {
  const { reporter, printed } = reporterWith();
  const heard: Warning[] = [];
  const stop = reporter.on("warning", (warning) => heard.push(warning));
  reporter.warn(WARNING);
  expect([heard, printed]).toEqual([[WARNING], []]);
  stop();
  reporter.warn(WARNING);
  expect([heard, printed]).toEqual([[WARNING], [WARNING]]);
});

test("a logger gets the code and the subject instead", () => {
  const lines: unknown[] = [];
  const log = (...line: unknown[]): void => void lines.push(line);
  const { reporter, printed } = reporterWith({ debug: log, info: log, warn: log, error: log });
  reporter.warn(WARNING);
  expect([lines, printed]).toEqual([
    [[{ lockEvent: "warning", code: "LONG_WAIT", key: "a" }, "two holders"]],
    [],
  ]);
});

test("a standing condition warns once per subject, for a bounded number of subjects", () => {
  const { reporter, printed } = reporterWith();
  for (let round = 0; round < 2; round++) {
    for (let i = 0; i < 5_000; i++) reporter.warnOnce({ code: "LONG_HOLD", message: "", key: `${i}` });
  }
  expect(printed).toHaveLength(1_000);
  reporter.warnOnce({ code: "WRONG_CLOCK", message: "" });
  expect(printed.at(-1)?.code).toBe("WRONG_CLOCK");
});
