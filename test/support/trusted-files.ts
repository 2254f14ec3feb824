/**
 * Which source files could give a lock two holders or repeat a token, and why the others can't. The tables of
 * docs/internals/auditing.md are generated from these lists.
 */
import { readdirSync } from "node:fs";
import { basename, dirname, extname } from "node:path/posix";

/**
 * For each folder of src/, the names of some files, without extensions. "*" stands for everything in and
 * below the folder that isn't listed more precisely elsewhere.
 */
type Files = Readonly<Record<string, string>>;

export const SRC = new URL("../../src/", import.meta.url);
/** Relative to src/. */
export const FILES = readdirSync(SRC, { recursive: true, encoding: "utf8" }).filter((name) =>
  /\.(ts|lua)$/.test(name),
);

/** What every lock depends on, in reading order. */
export const CORE: readonly { readonly files: Files; readonly duty: string }[] = [
  {
    files: {
      "core/protocol":
        "quorum time owner lock-record token tally validity deadlines extension metadata metadata-format membership assert",
    },
    duty: "Decide who wins, with which token and for how long, and when a server may vote.",
  },
  {
    files: {
      "core/store": "store backend replies address records record-text counted-batch",
      "core/session": "*",
      "core/batching": "lane batcher",
    },
    duty: "Make every vote a durable compare-and-swap, conditional on the metadata record.",
  },
  {
    files: { "core/options": "membership locker limits keys" },
    duty: "Derive the quorum, the clock bounds and the quarantine. Never give two memberships the same id.",
  },
  {
    files: {
      "core/locker/vote": "attempt extend replicated-lock release",
      "core/locker/endpoint": "round endpoint endpoint-set vote-report server-state",
    },
    duty: "Read the clock before the first request, count each server once, and never release a lock that is in use.",
  },
  {
    files: {
      "core/locker/servers": "servers survey",
      "core/locker/query": "query",
      "core/store": "retirement",
    },
    duty: "Stop at another membership or a duplicate server. Read all servers before setting any up.",
  },
  {
    files: {
      "core/locker/lease":
        "drain held-leases lease-life held-lease lease-view lease-errors renewal renewer run-under callback-scope returned-work",
    },
    duty: "Never revive a lease, abort its signal in time, and release it only after the callback has returned.",
  },
  {
    files: { "core/locker/time": "system interruption", "core/runtime": "real-time" },
    duty: "Count a suspend as elapsed time, make owners random, and pass a loss on to the callback.",
  },
  {
    files: {
      "core/api": "quorum-locker",
      "core/locker/wait": "call acquire",
      "core/locker": "context locker-engine short-hash",
      "core/plain": "acquire-keys methods",
    },
    duty: "Connect the parts above, and give each won attempt to one caller.",
  },
];

/**
 * A file in backends/ is trusted unless it is listed below. These only look as if they could be left out:
 *
 * - Each `faults`, since an error's code says whether the request may have had an effect.
 * - `link`, `kept-connection`, `pool`, `sockets` and `with-timeout`, which never send a request twice, and
 *   never let a late reply count.
 * - `sweeper`, which must not purge the rows of a newer format.
 * - etcd's `wait-queue`, which adds deletions to the transaction that grants a lock.
 * - PostgreSQL's `cancel`, since a cancelled commit reports success without its standby.
 */
export const ADAPTERS: Files = { backends: "*" };

export const GUARDS: Files = {
  guard: "*",
  "core/errors": "validate",
  "core/runtime": "async-dispose leadership lease-parts",
};

export const FEATURES: readonly { readonly name: string; readonly files: Files; readonly duty: string }[] = [
  {
    name: "`openLocker` and configuration",
    files: { config: "*", "operator/cli": "common-options open-locker" },
    duty: "Pass on the settings that you wrote, and never fall back to a local store.",
  },
  {
    name: "Redis Sentinel",
    files: { "backends/redis": "sentinels sentinel-majority confirmed-primary" },
    duty: "Count a primary's replies only while a Sentinel that reaches a majority of its group confirms it.",
  },
  {
    name: "node-redis",
    files: { "backends/redis": "node-redis node-redis-internals" },
    duty: "Connect to the server and database of your client, and never send a command late or twice.",
  },
  {
    name: "other kinds of lock",
    files: {
      "core/plain": "*",
      "core/recipes": "*",
      "core/protocol": "min-hold job-state",
      "core/locker/wait": "local-queue next-step retries wait",
      "core/locker/lease": "detached-lock long-ttl several-keys",
      "core/runtime": "async-context",
    },
    duty: "Build them from exclusive locks, and share a lease only where the kind allows that.",
  },
  {
    name: "`change-servers`",
    files: {
      "core/admin": "change-servers change-plan long-locks list inspect",
      "core/protocol": "membership-change stored-voters key-status",
      "core/locker/query": "holders read-round read-queue read-keys",
      "operator/cli/commands": "change-servers",
      "backends/redis": "snapshot",
    },
    duty: "Leave the old membership no quorum, outlast its leases, and find every long lock that the change could free.",
  },
  {
    name: "`init` and repairs",
    files: {
      "core/admin": "bootstrap repair force-release change-everywhere check-health",
      "core/api": "locker-admin",
      "core/store": "requester",
      "operator/cli/commands": "init release quarantine raise-token",
      "operator/cli": "confirm",
    },
    duty: "Override a rule only as far as the operator has confirmed. Never send a forced release late or twice.",
  },
  {
    name: "`quorum-lock run`",
    files: { "operator/cli/run": "*", "operator/cli/commands": "run" },
    duty: "Kill the command before its lease ends, even if quorum-lock itself is killed.",
  },
];

export const UNTRUSTED: readonly { readonly name: string; readonly files: Files; readonly worst: string }[] =
  [
    {
      name: "waiting, backoff and deadlines",
      files: {
        "core/locker/wait": "*",
        "core/locker/time": "*",
        "core/locker/query": "await-connections read-locks",
        "core/locker/lease": "fairness-pause",
        "core/locker/servers": "first-contact",
        "core/options": "retry",
        "core/protocol": "key-queue",
        "core/tuning": "*",
      },
      worst:
        "Refuse a free key, or start or give up a request at the wrong time. The verdicts check the clock themselves.",
    },
    {
      name: "hedging, health and load shedding",
      files: {
        "core/locker/vote": "hedging orphans",
        "core/locker/endpoint": "health pace",
        "core/batching": "limiter event-loop",
        "core/store": "connectivity",
      },
      worst:
        "Delay or drop requests. That only matters for a wrong membership, or a data loss that no quarantine follows.",
    },
    {
      name: "when an adapter connects, and how long it waits",
      files: { "backends/connection": "race latency clock", "backends/shared": "pending-purge" },
      worst:
        "Open or give up a connection at the wrong time. Trusted code ignores the replies on an abandoned one.",
    },
    {
      name: "the adapters' wake-ups",
      files: {
        "backends/redis": "inbox",
        "backends/postgres": "inbox tickets",
        "backends/etcd": "watches ticket-lease",
      },
      worst: "Wake a waiter at the wrong time, or lose its place in the queue. It still needs a quorum.",
    },
    {
      name: "retries and exits",
      files: {
        "core/locker/endpoint": "retry-queue",
        "core/store": "backend-errors",
        "core/runtime": "process-refs",
      },
      worst: "Repeat a release, which checks its owner, miss one, or let the process exit, as a crash would.",
    },
    {
      name: "errors, events, metrics and `isLocked`",
      files: {
        "core/errors": "*",
        "core/locker/report": "*",
        "core/locker/status": "*",
        "core/locker/query": "lock-read read-error",
        "core/locker/vote": "outcome",
        "core/locker/servers": "server-reports",
        "core/locker/lease": "lease-reporter lease-warnings forgotten-leases",
        "core/locker/endpoint": "clock-watch",
        "core/protocol": "lock-verdict wall-clocks",
        "operator/diagnosis": "*",
        integrations: "*",
      },
      worst: "Report something wrong. No lock depends on a report.",
    },
    {
      name: "the adapters' health checks",
      files: {
        "backends/shared": "findings",
        "backends/redis": "health-check",
        "backends/redis/lua": "health-check",
        "backends/postgres": "health-check health-statements side-effects standby-finding",
        "backends/mysql": "health-check",
        "backends/sqlite": "health-check",
        "backends/etcd": "health-check quota",
        "backends/memcached": "health-check",
        "backends/consul": "health-check",
        "backends/zookeeper": "health-check",
        "backends/mongodb": "health-check",
      },
      worst:
        "Fail to warn you of an unsafe server setting, or warn of a safe one. No vote depends on a finding.",
    },
    {
      name: "the rest of the API, the CLI and the dashboard",
      files: {
        "core/api": "*",
        "core/admin": "admin inspect-lock",
        "core/options": "calls call-kinds checks",
        "core/locker": "internals",
        "backends/shared": "wrong-client-error",
        "operator/cli": "*",
        "operator/dashboard": "*",
      },
      worst:
        "Reject a valid call, or make one that you didn't ask for. They go through the trusted files, as your code does.",
    },
    {
      name: "test helpers, types and entry points",
      files: {
        testing: "*",
        ".": "index adapter",
        "core/admin": "index",
        "core/locker": "engine lease",
      },
      worst: "Nothing.",
    },
  ];

const TRUSTED_LISTS = [...[...CORE, ...FEATURES].map(({ files }) => files), ADAPTERS, GUARDS];
export const LISTS: readonly Files[] = [...TRUSTED_LISTS, ...UNTRUSTED.map(({ files }) => files)];

/** The lists that name a file most precisely. There should be exactly one. */
export function listsOf(file: string): readonly Files[] {
  const name = basename(file, extname(file));
  const naming = LISTS.filter((files) => files[dirname(file)]?.split(" ").includes(name));
  if (naming.length > 0) return naming;

  for (let folder = dirname(file); folder !== "."; folder = dirname(folder)) {
    const covering = LISTS.filter((files) => files[folder] === "*");
    if (covering.length > 0) return covering;
  }
  return [];
}

export const isTrusted = (file: string): boolean =>
  listsOf(file).some((files) => TRUSTED_LISTS.includes(files));
