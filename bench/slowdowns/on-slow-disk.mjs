/** Measures one store in a process of its own, whose servers run on a disk that can be made slow. */
import { execFile } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const run = promisify(execFile);
const beside = (name) => fileURLToPath(new URL(name, import.meta.url));

/**
 * @typedef {object} Outcome
 * @property {number} ours locks per second
 * @property {number} plain the same for the plain lock
 * @property {number} failedCalls those of our calls that failed, although their keys were free
 * @property {number} lostLeases of three that are held throughout
 * @property {number} handOvers how often a key that three hosts compete for was granted
 * @property {number} overlaps how often that key had two holders
 */

/**
 * Needs a C compiler. `forMs` is how long each condition lasts, of which the rates leave out `adaptMs`, by
 * default a third. `leaseMs` is the TTL of the leases that are held throughout. With `leadInCommitMs`, commits
 * first take that long for two seconds, as on a disk that slows down gradually.
 * @param {{ store: string, conditions: readonly string[], forMs: number, adaptMs?: number, leaseMs?: number,
 * leadInCommitMs?: number }} plan
 * @returns {Promise<{ outcomes: Outcome[], versions: string[] }>}
 */
export async function measureOnSlowDisk(plan) {
  const folder = await mkdtemp(join(tmpdir(), "quorum-lock-slowdowns-"));
  try {
    const [program, delayFile] = [join(folder, "slow-disk"), join(folder, "flush-ms")];
    await run("cc", [beside("slow-disk.c"), "-pthread", "-o", program]);
    const measure = [process.execPath, beside("measure-store.mjs"), JSON.stringify({ ...plan, delayFile })];
    return JSON.parse((await run(program, [delayFile, ...measure])).stdout);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
