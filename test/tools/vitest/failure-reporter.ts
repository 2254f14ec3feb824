/**
 * Collects failed tests in the file QUORUM_LOCK_FAILURES, each at once. `scripts/test.mjs` runs vitest several
 * times and prints them at the end, where they are found in a long log.
 */
import { appendFileSync } from "node:fs";
import type { Reporter, TestCase, TestModule } from "vitest/node";

export default class FailureReporter implements Reporter {
  onTestCaseResult(test: TestCase): void {
    const { state, errors = [] } = test.result();
    if (state !== "failed") return;
    const messages = errors.flatMap(({ message, cause }) => [message, ...(cause ? [cause.message] : [])]);
    const reason = messages.map((text) => `\n    ${text.split("\n").slice(0, 4).join("\n    ")}`).join("");
    recordFailure(`failed: ${test.module.relativeModuleId} > ${test.fullName}${reason}`);
  }

  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly { message?: string }[]): void {
    for (const module of modules) {
      for (const { message } of module.errors()) recordFailure(`${module.relativeModuleId}: ${message}`);
    }
    for (const { message } of unhandled) recordFailure(`outside of a test: ${message}`);
  }
}

function recordFailure(line: string): void {
  const file = process.env["QUORUM_LOCK_FAILURES"];
  if (file !== undefined) appendFileSync(file, `${line}\n`);
}
