// The adapters use private members of their drivers, so any release of a driver can break them. This run also
// shows whether a new major version works.
// @ts-check
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";

const DRIVERS = [
  "etcd3",
  "ioredis",
  "libsql",
  "memjs",
  "mongodb",
  "mysql2",
  "node-zookeeper-client",
  "pg",
  "redis",
];
const NOT_COPIED = new Set([".cache", ".git", "node_modules"]);

/**
 * Copies the built checkout, and installs the newest release of each driver in the copy.
 * @param {string} root @param {string} copy
 */
export function copyWithNewestDrivers(root, copy) {
  mkdirSync(copy);
  for (const name of readdirSync(root).filter((each) => !NOT_COPIED.has(each))) {
    cpSync(join(root, name), join(copy, name), { recursive: true });
  }
  symlinkSync(join(root, ".cache"), join(copy, ".cache"));

  // The ORMs among the development dependencies may not have declared support for a new major version yet.
  const options = ["--no-save", "--no-audit", "--no-fund", "--force", "--loglevel=error"];
  options.push("--workspaces", "--include-workspace-root");
  execFileSync("npm", ["install", ...options, ...DRIVERS.map((name) => `${name}@latest`)], {
    cwd: copy,
    stdio: "inherit",
  });
  for (const name of DRIVERS) {
    console.log(
      name,
      JSON.parse(readFileSync(join(copy, "node_modules", name, "package.json"), "utf8")).version,
    );
  }
}
