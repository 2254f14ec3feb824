/**
 * `npm test`: the core tests, on Redis, etcd, memcached and PostgreSQL.
 * `npm run test:rest`: tests on other real servers, mostly PostgreSQL, and CPU-heavy tests.
 * `npm run test:nightly`: the full suite on every server and more versions, plus chaos, peers and the site.
 * `npm test -- test/stores/redis`: the files of one folder. Arguments go to vitest.
 */
import { spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { dueServers, isCi, prepareServers } from "./servers.mjs";
import { coreServers } from "./servers/recipes.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const [first, ...others] = process.argv.slice(2);
const isNightly = first === "--nightly";
const isRest = isNightly || first === "--rest";
if (isNightly) process.env.QUORUM_LOCK_NIGHTLY = "1";
const summary = mkdtempSync(join(tmpdir(), "quorum-lock-tests-"));
process.env.QUORUM_LOCK_SUMMARY = summary;
process.once("exit", printSummary);
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => process.exit(130));
useCertificatesForNpmOnly();
// When specific files are named, their tests fetch the servers that they need.
const passed = first === undefined || isRest ? await runAll() : await vitest([], [first, ...others]);
process.exitCode = passed ? 0 : 1;

async function runAll() {
  console.log("Finding the servers that the tests need (downloads stay in .cache/servers):");
  const hasAll = await prepareServers(isRest ? dueServers(isNightly) : [...coreServers.keys()]);
  if (!hasAll && isCi()) return false;
  if (!isRest) return vitest(["core"], others);

  if (!(await buildOnce())) return false;
  // A filter may leave a project without files.
  const args = [...others, "--passWithNoTests"];
  const projects = isNightly ? ["core", "rest", "nightly", "oldest clients", "site"] : ["rest"];
  const passed = await vitest(projects, args);
  return (!isCi() || (await run(["scripts/test-newest-node.mjs"]))) && passed;
}

/** See test/tools/summary.ts. */
function printSummary() {
  for (const section of ["repeated", "skipped", "missing", "failed"]) {
    const file = join(summary, section);
    if (!existsSync(file)) continue;
    const lines = readFileSync(file, "utf8").trim().split("\n");
    console.log(`\n${section.toUpperCase()}:`);
    // Many tests are skipped for the same reason.
    for (const line of section === "repeated" ? lines : new Set(lines)) console.log(`- ${JSON.parse(line)}`);
  }
  rmSync(summary, { recursive: true });
}

/**
 * Tests start a thousand processes. Node 20 reads the certificates of NODE_EXTRA_CA_CERTS whenever it starts,
 * which takes three times as long as the start itself.
 */
function useCertificatesForNpmOnly() {
  const certificates = process.env.NODE_EXTRA_CA_CERTS;
  if (certificates === undefined) return;
  delete process.env.NODE_EXTRA_CA_CERTS;
  process.env.npm_config_cafile ??= certificates;
}

/** Builds up front, so that two vitest runs don't build at the same time. */
async function buildOnce() {
  if (process.env.QUORUM_LOCK_BUILT === "1") return true;
  process.env.QUORUM_LOCK_BUILT = "1";
  return run(["scripts/build.mjs"]);
}

/** Runs projects of vitest.config.ts. */
function vitest(projects, args) {
  const chosen = projects.flatMap((name) => ["--project", name]);
  return run(["node_modules/vitest/vitest.mjs", "run", ...chosen, ...args]);
}

/** Resolves to whether the script exited with 0. */
function run(args) {
  const child = spawn(process.execPath, args, { cwd: root, stdio: "inherit" });
  return new Promise((resolve) => child.once("close", (code) => resolve(code === 0)));
}
