/** Builds the last release from the git history, for the tests that run it beside the current code. */
// @ts-check
import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { placeFolder, withScratch } from "./servers/place-folder.mjs";
import { runBounded } from "./servers/run-bounded.mjs";

/** Change this after each release. */
const RELEASED_COMMIT = "5382b30fcae4cfab69d85a4bb294803b94085b38";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
const CACHE = join(ROOT, ".cache/released");
const STEP_MS = 300_000;

/**
 * Only the first call builds. It uses the release's own lockfile and build script.
 * @returns {Promise<string>} the folder of the built package; rejects if git lacks the commit
 */
export async function buildReleased() {
  const target = join(CACHE, RELEASED_COMMIT);
  if (existsSync(target)) return target;

  await requireCommit();
  await withScratch(CACHE, async (scratch) => {
    const [archive, folder] = [join(scratch, "source.tar"), join(scratch, "package")];
    await mkdir(folder);
    await run(ROOT, "git", "archive", "--output", archive, RELEASED_COMMIT);
    await run(folder, "tar", "-xf", archive);
    await run(folder, "npm", "ci", "--include=dev", "--ignore-scripts", "--no-audit", "--no-fund");
    await run(folder, process.execPath, "scripts/build.mjs");
    await placeFolder(folder, target);
  });
  return target;
}

async function requireCommit() {
  try {
    await run(ROOT, "git", "cat-file", "-e", RELEASED_COMMIT);
  } catch (cause) {
    const needs = `the upgrade tests build the released commit ${RELEASED_COMMIT.slice(0, 9)}`;
    throw new Error(`${needs}, but ${await whyMissing()}`, { cause });
  }
}

async function whyMissing() {
  try {
    const isShallow = (await run(ROOT, "git", "rev-parse", "--is-shallow-repository")).trim() === "true";
    return isShallow
      ? "this clone is shallow. Run: git fetch --unshallow"
      : "this clone lacks it. Fetch the history of the original repository";
  } catch (error) {
    return `git can't read this folder's history. Run them in a git clone (${String(error)})`;
  }
}

/** @param {string} cwd @param {string} command @param {readonly string[]} args */
function run(cwd, command, ...args) {
  return runBounded(command, args, { cwd, timeoutMs: STEP_MS });
}
