// The parts of `npm run test:nightly`. Each should take at most 15 minutes on two cores.
// @ts-check
import { readdirSync } from "node:fs";

/**
 * One vitest process.
 * @typedef {object} Run
 * @property {readonly string[]} files
 * @property {string} [kind] limits the tests that all stores share to one kind of store
 */

/** @type {(folder: string) => string[]} */
const list = (folder) =>
  readdirSync(new URL(`../${folder}`, import.meta.url), { recursive: true, encoding: "utf8" });

const FILES = ["test", "bench"]
  .flatMap((folder) => list(folder).map((file) => `${folder}/${file}`))
  .filter((file) => file.endsWith(".test.ts") && !file.includes("/node_modules/"));
/** In reverse, so that Redis, which has the most variants, starts early. */
const KINDS = list("test/integration/backends/kinds")
  .map((file) => file.replace(".ts", ""))
  .sort()
  .toReversed();

/** A file belongs to the first part that matches it. The last part matches every file. */
const PATTERNS = {
  conformance: /integration\/backends\/conformance\./,
  faults: /integration\/backends\/faults\./,
  // The first keeps both cores busy, and the second measures rates.
  volume: /integration\/backends\/(cleanup|many-keys)\./,
  fleet: /integration\/backends\/(overload|idle-candidates)\./,
  "slow-commits": /integration\/backends\/slow-commits\./,
  logins: /integration\/backends\/logins\./,
  exit: /integration\/backends\/exit\./,
  upgrade: /integration\/backends\/upgrade\//,
  adapters:
    /integration\/backends\/(consul|etcd|memcached|mongodb|mysql|zookeeper|format|options|network|power-cut|[\w-]+\.nightly)[./]/,
  stores: /^test\/integration\/(backends|guards)\//,
  patroni: /^test\/chaos\/patroni\//,
  clusters: /^test\/chaos\/clusters\//,
  soak: /^test\/chaos\/soak\./,
  service: /^test\/chaos\/service\//,
  chaos: /^test\/chaos\//,
  exhaustive: /^test\/simulation\/exhaustive\//,
  specification: /^test\/package\/specification\//,
  mutants: /^test\/mutants\/mutants\./,
  "each-request": /^test\/simulation\/properties\/each-request\./,
  properties: /^test\/simulation\/properties\//,
  availability: /^test\/simulation\/availability\//,
  traffic: /^test\/simulation\/traffic\./,
  simulation: /^test\/(simulation|unit)\//,
  "first-use": /^test\/package\/projects\/(install|readme|demo)\./,
  package: /^test\/package\//,
  "cli-and-others": /./,
};

/**
 * One file plants all bugs, so these parts select some of its lists. The part `mutants` has the others.
 * @type {Readonly<Record<string, string>>}
 */
const MUTANT_LISTS = {
  "mutants-stores": "adapters|guards|stored-format",
  "mutants-protocol": "protocol|waiting",
  "mutants-membership": "membership",
};

/** The last three repeat some of the tests with other versions. */
export const NIGHTLY_PARTS = [
  ...Object.keys(PATTERNS),
  ...Object.keys(MUTANT_LISTS),
  "oldest-drivers",
  "newest-drivers",
  "newest-node",
];

/** @param {string} part @returns {readonly Run[]} */
export function runsOf(part) {
  if (part in MUTANT_LISTS) return [mutantRun(`^(${MUTANT_LISTS[part]}):`)];

  const files = FILES.filter(
    (file) => Object.entries(PATTERNS).find(([, pattern]) => pattern.test(file))?.[0] === part,
  );
  switch (part) {
    case "conformance":
    case "faults":
      // These files would otherwise go through more than twenty stores, one at a time.
      return KINDS.map((kind) => ({ kind, files }));
    case "oldest-drivers":
      // The ordinary tests cover the older Redis clients, and the other drivers have one supported version.
      return ["postgres", "mysql", "mongodb"]
        .map(driverRun)
        .map(({ kind, files }) => ({ kind, files: files.filter((file) => file.includes("/faults.")) }));
    case "newest-drivers":
      // The Consul adapter has no driver.
      return KINDS.filter((kind) => kind !== "consul").map(driverRun);
    case "mutants":
      return [mutantRun(`^(?!(${Object.values(MUTANT_LISTS).join("|")}):)`)];
    default:
      return [{ files }];
  }
}

/** @param {string} names a pattern for the names of the tests */
function mutantRun(names) {
  return { files: ["test/mutants/mutants.nightly.test.ts", `--testNamePattern=${names}`] };
}

/**
 * The tests that depend most on a driver: its connections, its settings and its errors.
 * @param {string} kind
 */
function driverRun(kind) {
  const pattern = new RegExp(
    `^test/integration/backends/(${kind}/)?(faults|clients|deployment|node-redis)\\.`,
  );
  return { kind, files: FILES.filter((file) => pattern.test(file)) };
}
