/**
 * npm runs this when it packs a checkout, or installs one from its path or a git URL. A checkout has no
 * dist/, so the package would otherwise have no code. Installing the tarball runs no script.
 */
import { execSync } from "node:child_process";
import { existsSync } from "node:fs";
import { sep } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));

const { npm_command: command, npm_config_local_prefix: project } = process.env;

if (command === "ci" && `${project}${sep}` === root) {
  // In the checkout itself, each command that needs dist/ builds it. An editor only needs this module.
  await import("./embed-lua.mjs");
} else if (process.env["npm_config_ignore_scripts"] !== "true") {
  // npm 10 runs "prepare" even for `npm pack --ignore-scripts`, which would replace dist/ under running
  // tests.
  if (!existsSync(`${root}node_modules/typescript`)) installBuildTools();
  await import("./build.mjs");
}

/** npm does this itself for a git URL, but not for a path. */
function installBuildTools() {
  // The outer npm passes its options down in the environment, such as --global or --omit=dev.
  const overrides = "--global=false --dry-run=false --include=dev --include=optional";
  execSync(`npm ci --ignore-scripts --no-audit --no-fund ${overrides}`, {
    cwd: root,
    // Callers of `npm pack` read the tarball's name from stdout.
    stdio: ["ignore", process.stderr, process.stderr],
  });
}
