// The servers of `npm test`, as a developer's package manager has installed them.
// @ts-check
import { existsSync, readdirSync } from "node:fs";
import { delimiter, join, resolve } from "node:path";
import { runBounded } from "./run-bounded.mjs";

/** @typedef {import("./recipes.mjs").CoreServer} CoreServer */

const versionTimeoutMs = 20_000;

/**
 * Finds the first copy of the program that is new enough.
 * @param {string} program @param {CoreServer} server
 * @returns {Promise<import("./debian-packages.mjs").UnpackedServer>} rejects with a one-line message
 */
export async function findInstalled(program, { oldest, versionsFolder }) {
  const folders = [...(process.env["PATH"] ?? "").split(delimiter), ...binFoldersIn(versionsFolder)];
  let reason = `${program} is not on the PATH`;

  for (const folder of folders.filter((each) => existsSync(join(each, program)))) {
    const command = resolve(folder, program);
    // A copy that doesn't start has no version, and the next one may work.
    const printed = await runBounded(command, ["--version"], { timeoutMs: versionTimeoutMs }).catch(() => "");
    const [version] = /\d+(\.\d+)+/.exec(printed) ?? [];
    if (version !== undefined && version.localeCompare(oldest, "en", { numeric: true }) >= 0) {
      return { version, command, args: [], source: command };
    }
    reason = `${command} is version ${version ?? "unknown"}, but the tests need ${oldest} or later`;
  }
  throw new Error(reason);
}

/** @param {string | undefined} folder */
function binFoldersIn(folder) {
  if (folder === undefined || !existsSync(folder)) return [];
  return readdirSync(folder).map((version) => join(folder, version, "bin"));
}
