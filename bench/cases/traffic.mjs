/**
 * Calls that arrive at random and compete for a lock. Callers in a loop would slow down with the lock, and so
 * hide a queue that never drains.
 */
import { createVirtualTime } from "../../dist/lib/testing/index.js";
import { ADVISORY, BARE_MAJORITY } from "../application/locks.mjs";
import { startSetup } from "../application/setups.mjs";
import { OURS } from "../libraries.mjs";
import { median, quantile } from "../figures.mjs";
import { compare } from "../measure.mjs";

const WAIT_MS = 500;
const RUN_MS = 3_000;
const ROUNDS = 3;
/** Opens the connections that waiters need, and runs the code for waiting. */
const WARM_UP_MS = 2_000;
const FIGURES = ["median wait, ms", "p95, ms", "refused, %", "CPU per call, ms"];

const drawPermit = (key) => ({ method: "usingPermit", args: [key, 20] });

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
    rates: [15, 40, 50],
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
    // Long work fills the permits at rates that leave CPU time to spare.
    workMs: 400,
    runMs: 6_000,
    rates: [15, 40, 50],
    draw: drawPermit,
  },
  {
    titles: { usingPermit: "The same, short of CPU time" },
    locks: { "mixed quorum": [OURS] },
    workMs: 100,
    rates: [200],
    draw: drawPermit,
  },
  {
    titles: { usingAll: "5 of 100 keys" },
    // redlock is at its best on one server, where it takes all keys atomically and no vote can split.
    locks: { "one Redis": [OURS, "redlock"] },
    workMs: 100,
    rates: [30, 60, 100],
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
    rates: [50, 140, 180],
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
    const results = await tools.scope(() => measureWorkload(workload, tools));
    for (const [method, title] of Object.entries(workload.titles)) {
      for (const { rate, setup, library, summary } of results) {
        const figures = FIGURES.map((figure) => summary(`${method}: ${figure}`));
        const calls = summary(`${method}: calls`).median;
        rows.push([title, setup, workload.workMs, rate, library, calls, ...figures]);
      }
      tools.progress(title);
    }
  }
  return { columns: ["workload", "servers", "work, ms", "calls/s", "lock", "calls", ...FIGURES], rows };
}

/** Resolves to the rounds of each library's best variant on each setup, at each rate. */
async function measureWorkload(workload, tools) {
  const { subjects, fleets } = await startSubjects(workload, tools);
  const ms = tools.quick ? 400 : (workload.runMs ?? RUN_MS);

  const results = [];
  for (const rate of workload.rates) {
    const turnOf = (hosts) => async () => figuresOf(await replay(drawCalls(workload, { rate, ms }), hosts));
    const turns = Object.fromEntries(Object.entries(fleets).map(([name, hosts]) => [name, turnOf(hosts)]));
    const { of, summary } = await compare(turns, { rounds: tools.quick ? 1 : ROUNDS, warmUp: false });

    for (const { setup, library, variants } of subjects) {
      const [best] = variants.toSorted(
        (a, b) => of(a, "refusals") - of(b, "refusals") || of(a, "totalWaitMs") - of(b, "totalWaitMs"),
      );
      results.push({ rate, setup, library, summary: (field) => summary(best, field) });
    }
  }
  return results;
}

/** A subject is a library on a setup. Its `variants` are the names of its `fleets`. */
async function startSubjects(workload, tools) {
  const [subjects, fleets] = [[], {}];
  for (const [setup, libraries] of Object.entries(workload.locks)) {
    const { variantsOf, startApplication } = await startSetup(setup, tools);
    for (const library of libraries) {
      const variants = [];
      for (const variant of variantsOf(library)) {
        const name = JSON.stringify({ setup, ...variant });
        const startHost = () => startApplication({ ...variant, waitMs: WAIT_MS });
        fleets[name] = await startFleet(workload, startHost, tools);
        variants.push(name);
      }
      subjects.push({ setup, library, variants });
    }
  }
  return { subjects, fleets };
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
 * the same calls in every round, but each run has a lock of its own.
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
  const shares = await Promise.all(
    hosts.map(({ ask }, host) => ask("replay", { calls: shareOf(host), waitMs: WAIT_MS })),
  );
  return {
    outcomes: shares.flatMap(({ outcomes }) => outcomes),
    cpuMs: shares.reduce((total, { cpuMs }) => total + cpuMs, 0),
  };
}

/** The figures of one run: those that choose the best variant, and those of each method's row. */
function figuresOf({ outcomes, cpuMs }) {
  const figures = { refusals: refusals(outcomes), totalWaitMs: totalWaitMs(outcomes) };
  for (const method of new Set(outcomes.map((outcome) => outcome.method))) {
    const own = outcomes.filter((outcome) => outcome.method === method);
    const waits = own.map(({ waitedMs }) => waitedMs);
    figures[`${method}: calls`] = own.length;
    figures[`${method}: median wait, ms`] = median(waits);
    figures[`${method}: p95, ms`] = quantile(waits, 0.95);
    figures[`${method}: refused, %`] = (100 * refusals(own)) / own.length;
    // The methods share their processes, so this covers all calls.
    figures[`${method}: CPU per call, ms`] = cpuMs / outcomes.length;
  }
  return figures;
}

function refusals(outcomes) {
  return outcomes.filter(({ isRefused }) => isRefused).length;
}

function totalWaitMs(outcomes) {
  return outcomes.reduce((total, { waitedMs }) => total + waitedMs, 0);
}
