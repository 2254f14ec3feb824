// Moves a finished folder to its final place in one step, so that no reader sees half of it.
// @ts-check
import { mkdir, mkdtemp, rename, rm } from "node:fs/promises";
import { join } from "node:path";

/**
 * Runs `fill` with an empty folder, and removes it afterwards. The folder lies beside the targets, because
 * rename works only within one file system.
 * @template T
 * @param {string} cacheFolder
 * @param {(scratch: string) => Promise<T>} fill
 * @returns {Promise<T>}
 */
export async function withScratch(cacheFolder, fill) {
  await mkdir(cacheFolder, { recursive: true });
  const scratch = await mkdtemp(join(cacheFolder, ".bring-"));
  try {
    return await fill(scratch);
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

/**
 * If two writers race, one wins, which is fine because their results are identical.
 * @param {string} finished a complete folder inside a scratch folder
 * @param {string} target
 */
export async function placeFolder(finished, target) {
  await rename(finished, target).catch((/** @type {NodeJS.ErrnoException} */ error) => {
    if (error.code !== "ENOTEMPTY" && error.code !== "EEXIST") throw error;
  });
}
