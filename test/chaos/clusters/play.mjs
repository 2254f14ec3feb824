// Runs main.ts in a network of its own.
// @ts-check
import { execFile, spawnSync } from "node:child_process";
import { mkdirSync, rmSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { compile } from "../../../scripts/compile.mjs";

/**
 * @typedef {(typeof CLUSTERS)[number]} ClusterServer
 * @typedef {(typeof FAULTS)[number]} Fault
 * @typedef {{ server: ClusterServer, faults: readonly Fault[], folder: string }} Plan
 */

/**
 * @typedef {object} Report
 * @property {readonly import("../history.js").Violation[]} violations those that our own checkers have found
 * @property {readonly Loss[]} lost
 * @property {number} quarantines
 * @property {readonly Pause[]} pauses one for each fault
 */

/**
 * @typedef {object} Pause
 * @property {Fault} fault
 * @property {number} outageMs until the other two members committed a plain write
 * @property {readonly number[]} oursMs for each host, the longest time in which it got no lock on a free key
 */

/**
 * A lease that was lost although its holder kept renewing it.
 * @typedef {object} Loss
 * @property {string} key
 * @property {string} reason
 * @property {Fault | undefined} fault undefined if it was lost between two faults
 * @property {number} outageMs of that fault, or 0
 */

/** The newest versions in Debian's stable releases and in conda-forge. */
export const CLUSTERS = /** @type {const} */ (["etcd-3.5", "mongodb-8", "zookeeper-3.9", "consul"]);
export const FAULTS = /** @type {const} */ (["killed", "frozen", "isolated"]);

const OWN_NAMESPACES = ["--net", "--mount"];
/** Only for what hangs. Each wait in the scenario has a shorter limit, and a better message. */
const TIMEOUT_MS = 900_000;

/** @type {string | undefined} */
let main;

/** It takes Linux, root and iproute2. */
export function canBuildNetwork() {
  return spawnSync("unshare", [...OWN_NAMESPACES, "ip", "link", "add", "type", "veth"]).status === 0;
}

/**
 * Rejects if locking doesn't resume during a fault.
 * @param {ClusterServer} server @param {readonly Fault[]} faults each strikes the leader of that moment
 * @returns {Promise<Report & { folder: string }>} the folder has the histories
 */
export async function play(server, faults) {
  const folder = fileURLToPath(new URL(`../../../.cache/chaos/clusters/${server}`, import.meta.url));
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });

  main ??= fileURLToPath(new URL("clusters/main.js", compile("test/chaos")));
  const args = [...OWN_NAMESPACES, process.execPath, main, JSON.stringify({ server, faults, folder })];
  const playing = promisify(execFile)("unshare", args, { timeout: TIMEOUT_MS });
  const stop = () => playing.child.kill();
  process.once("exit", stop);
  const { stdout } = await playing.finally(() => process.off("exit", stop));
  return { ...JSON.parse(stdout), folder };
}
