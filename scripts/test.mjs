/**
 * `npm test`: the quick tests, on Redis, etcd, memcached and PostgreSQL. So does `npx vitest run`.
 * `npm run test:slow`: tests on other real servers, mostly PostgreSQL, and CPU-heavy tests.
 * `npm run test:nightly`: the full suite on every server and more versions, plus chaos, peers and the site.
 * `npm run test:nightly -- chaos`: one part of it. See nightly-parts.mjs.
 * `npm test -- test/integration/backends/redis`: the files of one folder. Arguments go to vitest.
 */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { copyWithNewestDrivers } from "./newest-drivers.mjs";
import { NIGHTLY_PARTS, runsOf } from "./nightly-parts.mjs";
import { runtime } from "./runtimes.mjs";
import { dueServers, isCi, prepareServers } from "./servers.mjs";
import { printSummaryAtExit } from "./test-summary.mjs";

/** How many vitest processes of a nightly part run at once. They mostly wait for their servers. */
const RUNS_AT_ONCE = 3;

const root = fileURLToPath(new URL("..", import.meta.url));
const [first, ...others] = process.argv.slice(2);
const scratch = printSummaryAtExit();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => process.exit(130));
useCertificatesForNpmOnly();
// The quick tests need no extras, and neither does any unit test or simulation.
const needsExtras = (arg) => /^--(slow|nightly|mode)|\b(integration|package|chaos|mutants|bench)\b/.test(arg);
if (process.argv.slice(2).some(needsExtras)) await import("./extras.mjs");
process.exitCode = (await runChosen()) ? 0 : 1;

async function runChosen() {
  switch (first) {
    case "--slow":
      return runSlow();
    case "--nightly":
      return runNightly();
    default:
      return vitest(process.argv.slice(2));
  }
}

async function runSlow() {
  if (!(await findServers(dueServers(false))) || !(await buildOnce())) return false;
  return vitest(["--mode=slow", ...others]);
}

async function runNightly() {
  process.env.QL_RANDOM_SEEDS = "1";
  if (!others.every((part) => NIGHTLY_PARTS.includes(part))) {
    console.log(
      `Passing the arguments to vitest, since they aren't among the parts: ${NIGHTLY_PARTS.join(", ")}`,
    );
    return vitest(["--mode=nightly", ...others]);
  }
  if (!(await findServers(dueServers(true))) || !(await buildOnce())) return false;

  let passed = true;
  for (const part of others.length > 0 ? others : NIGHTLY_PARTS) {
    const startedMs = performance.now();
    const hasPassed = await runPart(part);
    const minutes = ((performance.now() - startedMs) / 60_000).toFixed(1);
    console.log(`The part ${part} ${hasPassed ? "passed" : "FAILED"} after ${minutes} minutes.`);
    passed &&= hasPassed;
  }
  return passed;
}

async function runPart(part) {
  if (part === "newest-node") return run(["scripts/test-newest-node.mjs"]);

  const where = {};
  if (part === "newest-drivers") {
    // A new release of a driver may have dropped support for our oldest Node.
    where.node = await runtime("node");
    where.cwd = join(scratch, "checkout");
    copyWithNewestDrivers(root, where.cwd);
  }

  const clients = part === "oldest-drivers" ? { QL_OLDEST_CLIENTS: "1" } : {};
  const todo = runsOf(part).values();
  const results = [];
  const work = async () => {
    for (const { files, kind } of todo) {
      const env = kind === undefined ? {} : { QL_KIND: kind, VITEST_MAX_WORKERS: "1" };
      // Not every shared file has tests for every kind.
      const args = kind === undefined ? files : [...files, "--passWithNoTests"];
      results.push(
        await vitest(["--mode=nightly", ...args], { ...where, env: { ...process.env, ...clients, ...env } }),
      );
    }
  };
  await Promise.all(Array.from({ length: RUNS_AT_ONCE }, work));
  return !results.includes(false);
}

/** Resolves to false if a server is missing in CI. Elsewhere, its tests are skipped. */
async function findServers(names) {
  console.log("Finding the servers that the tests need (downloads stay in .cache/servers):");
  return (await prepareServers(names)) || !isCi();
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
  if (process.env.QL_BUILT === "1") return true;
  process.env.QL_BUILT = "1";
  return run(["scripts/build.mjs"]);
}

function vitest(args, options) {
  return run(["node_modules/vitest/vitest.mjs", "run", ...args], options);
}

/** Resolves to whether the script exited with 0. */
function run(args, { node = process.execPath, ...options } = {}) {
  const child = spawn(node, args, { cwd: root, stdio: "inherit", ...options });
  return new Promise((resolve) => child.once("close", (code) => resolve(code === 0)));
}
