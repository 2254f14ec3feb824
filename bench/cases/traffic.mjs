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
 * starved writes.
 */
const WORKLOADS = [
  {
    titles: { using: "Mutex" },
    setup: "three Redis",
    peer: "redis-semaphore",
    workMs: 20,
    rates: [15, 30, 40, 50],
    draw: (key) => ({ method: "using", args: [key] }),
  },
  {
    titles: { using: "Mutex among free keys", usingFree: "Those free keys" },
    setup: "mixed quorum",
    peer: BARE_MAJORITY,
    hosts: 4,
    workMs: 20,
    rates: [30, 60, 80],
    draw: (key, random, number) =>
      random() < 0.5 ? { method: "using", args: [key] } : { method: "usingFree", args: [`${key}:${number}`] },
  },
  {
    titles: { usingPermit: "Semaphore of 20" },
    setup: "three Redis",
    peer: "redis-semaphore",
    workMs: 100,
    rates: [60, 120, 160, 200],
    draw: (key) => ({ method: "usingPermit", args: [key, 20] }),
  },
  {
    titles: { usingAll: "5 of 100 keys" },
    // redlock is at its best on one server, where it takes all keys atomically and no vote can split.
    setup: "one Redis",
    peer: "redlock",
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
    setup: "PostgreSQL",
    peer: ADVISORY,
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
      for (const { rate, library, outcomes } of runs) {
        const figures = summarize(outcomes.filter((outcome) => outcome.method === method));
        rows.push([title, workload.setup, workload.workMs, rate, library, ...figures]);
      }
      tools.progress(title);
    }
  }
  const figures = ["calls", "median wait, ms", "p95, ms", "refused, %"];
  return { columns: ["workload", "servers", "work, ms", "calls/s", "lock", ...figures], rows };
}

/** Resolves to the best run of each library at each rate. */
async function measureWorkload(workload, tools) {
  const { variantsOf, startApplication } = await startSetup(workload.setup, tools);
  const libraries = [OURS, workload.peer];
  const fleets = [];
  for (const variant of libraries.flatMap(variantsOf)) {
    const hosts = await Promise.all(
      Array.from({ length: workload.hosts ?? 3 }, () => startApplication({ ...variant, waitMs: WAIT_MS })),
    );
    const warmUp = {
      rate: workload.rates.at(-1),
      key: `warm-up:${fleets.length}`,
      ms: tools.quick ? 100 : WARM_UP_MS,
    };
    await replay(drawCalls(workload, warmUp), hosts);
    fleets.push({ ...variant, hosts });
  }

  const bestRuns = [];
  for (const rate of workload.rates) {
    const runs = [];
    for (const [i, { library, hosts }] of fleets.entries()) {
      const calls = drawCalls(workload, { rate, key: `${rate}:${i}`, ms: tools.quick ? 400 : RUN_MS });
      runs.push({ rate, library, outcomes: await replay(calls, hosts) });
    }
    runs.sort(
      (a, b) =>
        refusals(a.outcomes) - refusals(b.outcomes) || totalWaitMs(a.outcomes) - totalWaitMs(b.outcomes),
    );
    bestRuns.push(...libraries.map((library) => runs.find((run) => run.library === library)));
  }
  return bestRuns;
}

/**
 * Poisson arrivals with a fixed total, so that a short run has exactly its rate. The seed gives every library
 * the same calls.
 */
function drawCalls({ draw, workMs }, { rate, key, ms }) {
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
