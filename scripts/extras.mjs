/**
 * `npm run extras`: installs the packages that `npm ci` leaves out, unless they are already there.
 * With `--bench`, it only installs the libraries that the benchmarks compare.
 */
import { execSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const read = (file) => JSON.parse(readFileSync(file, "utf8"));

// `npm ci` would first remove what is already installed.
if (!process.argv.includes("--bench"))
  install(root, "test/extras", "install --no-save --workspaces --include-workspace-root");
install(`${root}bench/`, "", "ci");

/** Runs the command if a package of the workspace is missing, or has another version than in the lockfile. */
function install(project, workspace, command) {
  const { packages } = read(`${project}package-lock.json`);
  const isInstalled = (name) => {
    const manifest = `${project}node_modules/${name}/package.json`;
    // One library publishes its version with a "v".
    const version = existsSync(manifest) && read(manifest).version.replace(/^v/, "");
    return version === packages[`node_modules/${name}`].version;
  };
  if (Object.keys(packages[workspace].devDependencies).every(isInstalled)) return;

  console.error(`Installing the packages of ${workspace || "bench"}, which npm ci leaves out`);
  execSync(`npm ${command} --include=dev --ignore-scripts --no-audit --no-fund --loglevel=error`, {
    cwd: project,
    // `npm run bench -- --json` prints its report on stdout.
    stdio: ["ignore", process.stderr, process.stderr],
  });
}
