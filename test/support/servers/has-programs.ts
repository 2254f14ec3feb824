// Tests that need a program of another language. Without it they are skipped with a line.
import { spawnSync } from "node:child_process";
import { addToSummary } from "../summary.js";

export function hasPrograms(...programs: readonly string[]): boolean {
  const isMissing = (program: string): boolean => spawnSync(program, ["--help"]).error !== undefined;
  const missing = programs.filter(isMissing);
  if (missing.length > 0) addToSummary("skipped", `${missing.join(" and ")} is not installed`);
  return missing.length === 0;
}
