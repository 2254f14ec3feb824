// Tests that need a program of another language. Without it they are skipped with a line.
import { spawnSync } from "node:child_process";
import { isCi } from "../../../scripts/servers.mjs";
import { addToSummary } from "../summary.js";

/** In CI a test fails without them. */
const ALWAYS_IN_CI: ReadonlySet<string> = new Set(["bash", "curl", "go", "javac", "python3"]);

export function hasPrograms(...programs: readonly string[]): boolean {
  const isMissing = (program: string): boolean => spawnSync(program, ["--help"]).error !== undefined;
  const missing = programs.filter((program) => !(isCi() && ALWAYS_IN_CI.has(program)) && isMissing(program));
  if (missing.length > 0) addToSummary("skipped", `${missing.join(" and ")} is not installed`);
  return missing.length === 0;
}
