// An apt that works inside one folder and without root. It uses the machine's mirror, proxy settings and
// trusted keys, but not its package lists.
// @ts-check
import { existsSync, readFileSync } from "node:fs";
import { mkdir, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { runBounded } from "./run-bounded.mjs";

const debianKeyring = "/usr/share/keyrings/debian-archive-keyring.gpg";
const osRelease = "/etc/os-release";
const lookTimeoutMs = 20_000;
const updateTimeoutMs = 180_000;
const downloadTimeoutMs = 240_000;

/**
 * Fetches packages with all that they depend on. Returns the paths of the .deb files, whose checksums apt has
 * verified. Calls must not overlap.
 * @typedef {(packageNames: readonly string[]) => Promise<string[]>} PrivateApt
 */

/**
 * Package lists of one Debian release, fetched into `folder`.
 * @param {string} folder
 * @param {string} suite
 * @returns {Promise<PrivateApt>}
 */
export async function privateApt(folder, suite) {
  const env = await layOut(folder, suite);
  await runBounded("apt-get", ["update", "-qq", "--error-on=any"], { env, timeoutMs: updateTimeoutMs });
  return (packageNames) => download(folder, env, packageNames);
}

/** @returns {Promise<string>} Debian's word for it, such as amd64 or arm64; rejects on any other system */
export async function debianArchitecture() {
  // Ubuntu has apt and dpkg too, but its mirrors and keys are not those of Debian's releases.
  const isDebian = existsSync(osRelease) && /^ID="?debian"?$/m.test(readFileSync(osRelease, "utf8"));
  if (!isDebian) throw new Error("the packages can only be downloaded on Debian");
  return (await runBounded("dpkg", ["--print-architecture"], { timeoutMs: lookTimeoutMs })).trim();
}

/**
 * @param {string} folder @param {Readonly<Record<string, string>>} env
 * @param {readonly string[]} packageNames
 */
async function download(folder, env, packageNames) {
  // Against an empty status file "install" is the whole closure, the C library and its loader included.
  const output = await runBounded("apt-get", ["install", "-q", "-y", "--download-only", ...packageNames], {
    env,
    timeoutMs: downloadTimeoutMs,
  });
  // The folder of the archives also holds what other packages needed.
  const [, list = ""] = /^The following NEW packages will be installed:\n((?: .*\n)+)/m.exec(output) ?? [];
  const needed = new Set(list.trim().split(/\s+/));
  const archives = join(folder, "cache", "archives");
  return (await readdir(archives))
    .filter((name) => name.endsWith(".deb") && needed.has(name.slice(0, name.indexOf("_"))))
    .map((name) => join(archives, name));
}

/**
 * The mirror of this machine. We ask apt, because its source files have two formats and many places.
 * --print-uris fetches nothing and needs no package lists.
 */
async function debianMirror() {
  const printed = await runBounded("apt-get", ["update", "--print-uris"], { timeoutMs: lookTimeoutMs });
  const releases = [...printed.matchAll(/^'([^']+)\/dists\/([^'/]+)\/InRelease'/gm)];
  // Other vendors publish under Debian's release names too, but not with "-updates".
  const [, mirror] =
    releases.find(([, , suite]) => suite?.endsWith("-updates")) ??
    releases.find(([, , suite]) => !suite?.endsWith("-security")) ??
    [];
  if (mirror === undefined) throw new Error("apt has no source on this machine that is a Debian mirror");
  return mirror;
}

/** The machine's settings for reaching its mirrors, such as proxies. Its hooks are excluded. */
async function machineConfig() {
  const dump = await runBounded("apt-config", ["dump"], { timeoutMs: lookTimeoutMs });
  const kept =
    /^Acquire::(https?|ftp|socks\w*|ForceIPv[46]|Check-Valid-Until|Check-Date|Proxy-Auto-Detect)\b/i;
  return dump.split("\n").filter((line) => kept.test(line));
}

/**
 * @param {string} folder @param {string} suite
 * @returns {Promise<Record<string, string>>} the environment that makes apt use the folder
 */
async function layOut(folder, suite) {
  const [architecture, config, mirror] = [
    await debianArchitecture(),
    await machineConfig(),
    await debianMirror(),
  ];
  await mkdir(join(folder, "state", "lists", "partial"), { recursive: true });
  await mkdir(join(folder, "cache", "archives", "partial"), { recursive: true });
  await mkdir(join(folder, "log"));
  await writeFile(join(folder, "state", "status"), "");
  // The security suite is not needed: these servers listen on loopback, in tests.
  const signedBy = existsSync(debianKeyring) ? `[signed-by=${debianKeyring}] ` : "";
  await writeFile(join(folder, "sources.list"), `deb ${signedBy}${mirror} ${suite} main\n`);
  const settings = {
    "Dir::State": join(folder, "state"),
    "Dir::State::status": join(folder, "state", "status"),
    "Dir::Cache": join(folder, "cache"),
    "Dir::Log": join(folder, "log"),
    "Dir::Etc::sourcelist": join(folder, "sources.list"),
    "Dir::Etc::sourceparts": "/dev/null",
    "Dir::Etc::preferences": "/dev/null",
    "Dir::Etc::preferencesparts": "/dev/null",
    // The machine's own hooks must not run: Debian's container images delete the system's downloads in one.
    "Dir::Etc::main": "/dev/null",
    "Dir::Etc::parts": "/dev/null",
    "APT::Architecture": architecture,
    "APT::Architectures": architecture,
    "APT::Install-Recommends": "0",
    // As root apt would fetch as another user, who may not be able to enter the project's folder.
    "APT::Sandbox::User": "",
    "Acquire::Languages": "none",
    "Acquire::Retries": "1",
    "Acquire::http::Timeout": "20",
    "Acquire::https::Timeout": "20",
    // No other process uses this state, so it needs no locks.
    "Debug::NoLocking": "1",
  };
  const lines = Object.entries(settings).map(([key, value]) => `${key} "${value}";`);
  const path = join(folder, "apt.conf");
  await writeFile(path, [...config, ...lines, ""].join("\n"));
  return { APT_CONFIG: path, DEBIAN_FRONTEND: "noninteractive" };
}
