/** Prints the summary after a plain `vitest run`. `scripts/test.mjs` prints one for all of its runs. */
import type { TestProject } from "vitest/node";
import { printSummaryAtExit } from "../../../scripts/test-summary.mjs";

export default function setup({ globalConfig }: TestProject): void {
  if (!globalConfig.watch && process.env["QL_SUMMARY"] === undefined) printSummaryAtExit(console.error);
}
