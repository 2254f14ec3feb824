/** Runs `npm run chaos` for tests, compiled once for a test file. */
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { compile } from "../../scripts/compile.mjs";
import type { Verdict } from "./verdict.js";

export const ROOT: string = fileURLToPath(new URL("../..", import.meta.url));
/** For a run of some seconds on a busy machine. */
export const TIMEOUT_MS = 240_000;

/** How it ended. */
export interface Ended {
  readonly code: number | null;
  readonly said: string;
  readonly verdict: Verdict;
}

let main: string | undefined;

/** A run with a verdict. */
export async function chaos(...words: readonly string[]): Promise<Ended> {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-chaos-"));
  const json = join(folder, "verdict.json");
  try {
    main ??= fileURLToPath(new URL("main.js", compile("test/chaos")));
    // Two processes contend as well as four, for half the processor time.
    const { code, said } = await run([main, "--json", json, "--clients", "2", ...words]);
    if (code !== 0 && code !== 1) throw new Error(`it ended with ${code}:\n${said}`);
    return { code, said, verdict: JSON.parse(readFileSync(json, "utf8")) as Verdict };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** A run with whatever comes. */
export function run(
  args: readonly string[],
): Promise<{ readonly code: number | null; readonly said: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, args, {
      cwd: ROOT,
      timeout: TIMEOUT_MS - 10_000,
      env: { ...process.env, QL_DIST: pathToFileURL(join(ROOT, "dist/")).href },
    });
    let said = "";
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (bytes: Buffer) => (said += String(bytes)));
    child.once("error", reject);
    child.once("close", (code) => resolve({ code, said }));
  });
}
