/**
 * Calls that arrive at random and compete for a lock. Callers in a loop would slow down with the lock, and so
 * hide a queue that never drains.
 */
import { createVirtualTime } from "../../dist/lib/testing/index.js";
import { ADVISORY, BARE_MAJORITY } from "../application/locks.mjs";
import { startSetup } from "../application/setups.mjs";
import { OURS } from "../libraries.mjs";
import { median, quantile } from "../figures.mjs";

const WAIT_MS = 500;
const RUN_MS = 3_000;
/** Opens the connections that waiters need, and runs the code for waiting. */
const WARM_UP_MS = 800;

/**
 * `rates` are in calls per second, and end near what an ideal queue could serve. `draw` makes a call on the
 * lock called `key`. Each method has its own rows, under its title, so that many reads can't hide a few
 * starved writes. `locks` has the libraries that get those calls, by the setup that they run on.
 */
const WORKLOADS = [
  {
    titles: { using: "Mutex" },
    locks: { "three Redis": [OURS, "redis-semaphore"] },
    workMs: 20,
    rates: [15, 30, 40, 50],
    draw: (key) => ({ method: "using", args: [key] }),
  },
  {
    titles: { using: "Mutex among free keys", usingFree: "Those free keys" },
    locks: { "mixed quorum": [OURS, BARE_MAJORITY] },
    hosts: 4,
    workMs: 20,
    rates: [30, 60, 80],
    draw: (key, random, number) =>
      random() < 0.5 ? { method: "using", args: [key] } : { method: "usingFree", args: [`${key}:${number}`] },
  },
  {
    titles: { usingPermit: "Semaphore of 20" },
    // No peer has a semaphore for the mixed quorum. The nearest one also survives the loss of a server.
    locks: { "mixed quorum": [OURS], "three Redis": [OURS, "redis-semaphore"] },
    workMs: 100,
    rates: [60, 120, 160, 200],
    draw: (key) => ({ method: "usingPermit", args: [key, 20] }),
  },
  {
    titles: { usingAll: "5 of 100 keys" },
    // redlock is at its best on one server, where it takes all keys atomically and no vote can split.
    locks: { "one Redis": [OURS, "redlock"] },
    workMs: 100,
    rates: [30, 60, 80, 100],
    draw(key, random) {
      const keys = new Set();
      while (keys.size < 5) keys.add(`${key}:${Math.floor(100 * random())}`);
      return { method: "usingAll", args: [[...keys]] };
    },
  },
  {
    titles: { reading: "Read lock", writing: "Write lock" },
    locks: { PostgreSQL: [OURS, ADVISORY] },
    workMs: 50,
    rates: [50, 100, 140, 180],
    draw: (key, _, number) => ({ method: number % 20 === 10 ? "writing" : "reading", args: [key] }),
  },
];

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export function traffic(tools) {
  return measureWorkloads(WORKLOADS, tools);
}

/**
 * The part of {@link traffic} for a run without arguments: a mutex that is held most of the time, on two
 * kinds of quorum.
 */
export function busyKey(tools) {
  const [onRedis, onMixedQuorum] = WORKLOADS;
  return measureWorkloads(
    [
      { ...onRedis, rates: [40] },
      { ...onMixedQuorum, rates: [60] },
    ],
    tools,
  );
}

async function measureWorkloads(workloads, tools) {
  const rows = [];
  for (const workload of workloads) {
    const runs = await tools.scope(() => measureWorkload(workload, tools));
    for (const [method, title] of Object.entries(workload.titles)) {
      for (const { rate, setup, library, outcomes } of runs) {
        const figures = summarize(outcomes.filter((outcome) => outcome.method === method));
        rows.push([title, setup, workload.workMs, rate, library, ...figures]);
      }
      tools.progress(title);
    }
  }
  const figures = ["calls", "median wait, ms", "p95, ms", "refused, %"];
  return { columns: ["workload", "servers", "work, ms", "calls/s", "lock", ...figures], rows };
}

/** Resolves to the best run of each library on each setup, at each rate. */
async function measureWorkload(workload, tools) {
  const subjects = [];
  for (const [setup, libraries] of Object.entries(workload.locks)) {
    const { variantsOf, startApplication } = await startSetup(setup, tools);
    for (const library of libraries) {
      const fleets = [];
      for (const variant of variantsOf(library)) {
        const startHost = () => startApplication({ ...variant, waitMs: WAIT_MS });
        fleets.push(await startFleet(workload, startHost, tools));
      }
      subjects.push({ setup, library, fleets });
    }
  }

  const bestRuns = [];
  for (const rate of workload.rates) {
    for (const { setup, library, fleets } of subjects) {
      const runs = [];
      for (const hosts of fleets)
        runs.push(await replay(drawCalls(workload, { rate, ms: tools.quick ? 400 : RUN_MS }), hosts));
      const [best] = runs.toSorted((a, b) => refusals(a) - refusals(b) || totalWaitMs(a) - totalWaitMs(b));
      bestRuns.push({ rate, setup, library, outcomes: best });
    }
  }
  return bestRuns;
}

/** Resolves to the processes that share a run's calls, once they have warmed up. */
async function startFleet(workload, startHost, { quick }) {
  const hosts = await Promise.all(Array.from({ length: workload.hosts ?? 3 }, startHost));
  await replay(drawCalls(workload, { rate: workload.rates.at(-1), ms: quick ? 100 : WARM_UP_MS }), hosts);
  return hosts;
}

let runCount = 0;

/**
 * Poisson arrivals with a fixed total, so that a short run has exactly its rate. The seed gives every library
 * the same calls, but each run has a lock of its own.
 */
function drawCalls({ draw, workMs }, { rate, ms }) {
  const key = `run-${++runCount}`;
  const { random } = createVirtualTime({ seed: rate });
  return Array.from({ length: Math.round((rate * ms) / 1_000) }, (_, number) => ({
    atMs: Math.round(ms * random()),
    workMs: Math.round(workMs * (0.5 + random())),
    ...draw(key, random, number),
  }));
}

async function replay(calls, hosts) {
  const shareOf = (host) => calls.filter((_, number) => number % hosts.length === host);
  const outcomes = hosts.map(({ ask }, host) => ask("replay", { calls: shareOf(host), waitMs: WAIT_MS }));
  return (await Promise.all(outcomes)).flat();
}

function summarize(outcomes) {
  const waits = outcomes.map(({ waitedMs }) => waitedMs);
  return [
    outcomes.length,
    median(waits),
    quantile(waits, 0.95),
    (100 * refusals(outcomes)) / outcomes.length,
  ];
}

function refusals(outcomes) {
  return outcomes.filter(({ isRefused }) => isRefused).length;
}

function totalWaitMs(outcomes) {
  return outcomes.reduce((total, { waitedMs }) => total + waitedMs, 0);
}
