/**
 * A judge from outside: Porcupine, the checker of etcd's tests, reads the histories beside our own checkers.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { isCi } from "../../scripts/servers.mjs";
import { runBounded } from "../../scripts/servers/run-bounded.mjs";
import type { History, Violation } from "./history.js";

const MAX_BUILD_MS = 300_000;
const MAX_JUDGE_MS = 600_000;

/** Judges the histories in a folder. */
export type Porcupine = (folder: string) => Promise<readonly Violation[]>;

/** Go fetches and builds it, once. Without Go a laptop does without, and CI fails. */
export async function bringPorcupine(): Promise<Porcupine | { readonly missing: string }> {
  const program = `${process.cwd()}/.cache/porcupine/judge`;
  mkdirSync(`${process.cwd()}/.cache/porcupine`, { recursive: true });
  try {
    const cwd = `${process.cwd()}/test/chaos/porcupine`;
    await runBounded("go", ["build", "-buildvcs=false", "-o", program], { cwd, timeoutMs: MAX_BUILD_MS });
  } catch (error) {
    const missing = `Porcupine does not judge this run: ${(error as Error).message}`;
    if (isCi()) throw new Error(`in CI a missing tool is a failure: ${missing}`, { cause: error });
    return { missing };
  }
  return async (folder) => {
    const said = await runBounded(program, [folder], { timeoutMs: MAX_JUDGE_MS });
    const found = said.split("\n").filter((line) => line !== "");
    return found.map((what) => ({ checker: "porcupine", what }));
  };
}

/** Writes whatever the clients' files don't record to a file next to them. */
export function writePhase(folder: string, { judged, ends, logs }: History): void {
  const phase = { exclusion: judged.exclusion, endedMs: Object.fromEntries(ends), logs };
  const text = JSON.stringify(phase, (_, value: unknown) => (typeof value === "bigint" ? `${value}` : value));
  writeFileSync(`${folder}/phase.json`, text);
}
