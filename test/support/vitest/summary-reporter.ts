/** Adds each failure to the summary as soon as it happens, and at the end the reasons for skipped tests. */
import { relative } from "node:path";
import { stripVTControlCharacters } from "node:util";
import type { TestError } from "vitest";
import type { Reporter, TestCase, TestModule } from "vitest/node";
import { addToSummary } from "../summary.js";

export default class SummaryReporter implements Reporter {
  onTestCaseResult(test: TestCase): void {
    const { state, errors = [] } = test.result();
    if (state !== "failed") return;
    const reason = errors
      .flatMap(linesOf)
      .map((line) => `\n    ${line}`)
      .join("");
    addToSummary("failed", `${test.module.relativeModuleId} > ${test.fullName}${reason}`);
  }

  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly { message?: string }[]): void {
    for (const module of modules) {
      // An error in `beforeAll` belongs to its suite, whose tests are only reported as skipped.
      const errors = [module, ...module.children.allSuites()].flatMap((each) => each.errors());
      for (const { message } of errors) addToSummary("failed", `${module.relativeModuleId}: ${message}`);
    }
    for (const { message } of unhandled) addToSummary("failed", `outside of a test: ${message}`);

    const reasons = modules.flatMap(({ children }) => [...children.allTests()]).flatMap(skipReasonOf);
    for (const reason of new Set(reasons)) {
      const count = reasons.filter((each) => each === reason).length;
      addToSummary("skipped", `${count} ${count === 1 ? "test" : "tests"}: ${reason}`);
    }
  }
}

/** What the test passed to `skip`, without any details after a colon. */
function skipReasonOf(test: TestCase): string[] {
  const result = test.result();
  return result.state === "skipped" ? (result.note?.split(":", 1) ?? []) : [];
}

/** Enough to find the cause of a rare failure, when only the end of a log was kept. */
function linesOf({ message, cause, diff = "", stacks = [] }: TestError): string[] {
  const changed = stripVTControlCharacters(diff).match(/^[-+] .*/gm) ?? [];
  const frames = stacks.filter(({ file }) => !file.includes("node_modules"));
  return [
    ...[message, cause?.message].flatMap((text) => text?.split("\n").slice(0, 4) ?? []),
    ...changed.slice(0, 12),
    ...frames.slice(0, 2).map(({ file, line }) => `at ${relative(".", file)}:${line}`),
  ];
}
