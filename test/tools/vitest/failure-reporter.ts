/** Adds each failure to the summary as soon as it happens. */
import type { Reporter, TestCase, TestModule } from "vitest/node";
import { addToSummary } from "../summary.ts";

export default class FailureReporter implements Reporter {
  onTestCaseResult(test: TestCase): void {
    const { state, errors = [] } = test.result();
    if (state !== "failed") return;
    const messages = errors.flatMap(({ message, cause }) => [message, ...(cause ? [cause.message] : [])]);
    const reason = messages.map((text) => `\n    ${text.split("\n").slice(0, 4).join("\n    ")}`).join("");
    addToSummary("failed", `${test.module.relativeModuleId} > ${test.fullName}${reason}`);
  }

  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly { message?: string }[]): void {
    for (const module of modules) {
      for (const { message } of module.errors())
        addToSummary("failed", `${module.relativeModuleId}: ${message}`);
    }
    for (const { message } of unhandled) addToSummary("failed", `outside of a test: ${message}`);
  }
}
