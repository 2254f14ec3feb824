/**
 * `npm test`: the core tests, with Redis 7 as the only server.
 * `npm run test:rest`: tests on other real servers, mostly PostgreSQL, and CPU-heavy tests.
 * `npm run test:nightly`: the full suite on every server and more versions, plus chaos, peers and the site.
 * `npm test -- test/stores/redis`: the files of one folder. Arguments go to vitest.
 */
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { isCi } from "./servers.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const [first, ...others] = process.argv.slice(2);
const isNightly = first === "--nightly";
const isRest = isNightly || first === "--rest";
if (isNightly) process.env.QUORUM_LOCK_NIGHTLY = "1";
const notes = mkdtempSync(join(tmpdir(), "quorum-lock-tests-"));
const failures = join(notes, "failures");
writeFileSync(failures, "");
process.env.QUORUM_LOCK_FAILURES = failures;
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => process.exit(130));
useCertificatesForNpmOnly();
// When specific files are named, their tests fetch the servers that they need.
const passed = first === undefined || isRest ? await runAll() : await vitest([], [first, ...others]);
// Printed last, because the combined log is long.
const failed = readFileSync(failures, "utf8");
if (failed !== "") console.error(`\nWhat went wrong in all runs together:\n\n${failed}`);
rmSync(notes, { recursive: true });
process.exitCode = passed ? 0 : 1;

async function runAll() {
  console.log("Fetching the servers that the tests need (once; they stay in .cache/servers):");
  const servers = isNightly ? ["--nightly"] : isRest ? [] : ["redis-7"];
  const isFetched = await run(["scripts/servers.mjs", ...servers]);
  if (!isFetched && isCi()) return false;
  if (!isFetched) console.log("Tests of a missing server are skipped, each with a line that says so.");
  if (!isRest) return vitest(["core"], others);

  if (!(await buildOnce())) return false;
  // A filter may leave a project without files.
  const args = [...others, "--passWithNoTests"];
  const projects = isNightly ? ["core", "rest", "nightly", "oldest clients", "site"] : ["rest"];
  const passed = await vitest(projects, args);
  return (!isCi() || (await run(["scripts/test-newest-node.mjs"]))) && passed;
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
