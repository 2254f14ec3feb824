/** What must not get lost in a long log. `scripts/test-summary.mjs` prints it last. */
import { appendFileSync } from "node:fs";
import { join } from "node:path";

export function addToSummary(
  section: "properties" | "repeated" | "skipped" | "missing" | "failed",
  text: string,
): void {
  const folder = process.env["QL_SUMMARY"];
  if (folder === undefined) console.warn(`${section}: ${text}`);
  else appendFileSync(join(folder, section), `${JSON.stringify(text)}\n`);
}
