/** What a lock on a free key adds to a request, and to the start of a process. */
import { SETUPS, startSetup } from "../application/setups.mjs";
import { OURS } from "../libraries.mjs";
import { compare } from "../measure.mjs";
import { counted } from "../tools.mjs";

/** @typedef {import("../tools.mjs").Tools} Tools */

const CALLERS = [1, 32, 128];
const WORK_MS = 20;
const TURN_MS = 300;
const ROUNDS = 5;
const WARM_UP = { callers: 32, workMs: 2, ms: 1_500 };
const STARTS = 3;
const LONG_JOB_MS = 5_000;
const LATENCY_COLUMNS = [
  "callers",
  "lock",
  "added, ms",
  "p95, ms",
  "CPU time, ms",
  "requests",
  "ours ÷ theirs",
];

/** @param {Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function latency(tools) {
  return { columns: ["servers", ...LATENCY_COLUMNS], rows: await onEverySetup(measureLatency, tools) };
}

/** The part of {@link latency} that only needs Redis, for a run without arguments. @param {Tools} tools */
export async function comparison(tools) {
  return { columns: LATENCY_COLUMNS, rows: await onSetup("three Redis", measureLatency, tools) };
}

/** @param {Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function startup(tools) {
  const figures = ["first lock, ms", "CPU time, ms", "memory, MB", "after a long job, MB"];
  return { columns: ["servers", "lock", ...figures], rows: await onEverySetup(measureStartup, tools) };
}

async function onEverySetup(measureSetup, tools) {
  const rows = [];
  for (const name of Object.keys(SETUPS)) {
    const ofSetup = await onSetup(name, measureSetup, tools);
    rows.push(...ofSetup.map((row) => [name, ...row]));
    tools.progress(name);
  }
  return rows;
}

function onSetup(name, measureSetup, tools) {
  return tools.scope(async () =>
    measureSetup({ ...SETUPS[name], ...(await startSetup(name, tools)) }, tools),
  );
}

async function measureLatency({ kinds, locks, running, variantsOf, startApplication }, { quick, progress }) {
  const nameOf = ({ library, pipelining }) => (pipelining ? `${library}, pipelined` : library);
  const applications = new Map();
  for (const variant of locks.flatMap(variantsOf))
    applications.set(nameOf(variant), await startApplication(variant));

  const countsRequests = kinds.every((kind) => kind === "redis");
  const readsPerServer = async () => (countsRequests ? (await counted(running)).reads / running.length : 0);
  async function turn({ ask }, callers) {
    const before = await readsPerServer();
    const run = await ask("runCallers", { callers, workMs: WORK_MS, ms: quick ? 100 : TURN_MS });
    return { ...run, requests: ((await readsPerServer()) - before) / run.locks };
  }

  const rows = [];
  for (const callers of CALLERS) {
    progress(`${callers} at a time`);
    // V8 optimizes a busy process within seconds. With a single caller that takes minutes, so it is measured first.
    if (callers === WARM_UP.callers && !quick) {
      for (const { ask } of applications.values()) await ask("runCallers", WARM_UP);
    }
    const turns = [...applications].map(([name, application]) => [name, () => turn(application, callers)]);
    const { of, ratio } = await compare(Object.fromEntries(turns), {
      rounds: quick ? 1 : ROUNDS,
      warmUp: !quick,
    });

    for (const lock of locks) {
      const [best] = variantsOf(lock)
        .map(nameOf)
        .toSorted((a, b) => of(a, "p50") - of(b, "p50"));
      const times = ["p50", "p95", "cpuMs"].map((field) => of(best, field));
      const requests = countsRequests ? of(best, "requests") : null;
      rows.push([callers, lock, ...times, requests, lock === OURS ? null : ratio(OURS, best, "p50")]);
    }
  }
  return rows;
}

async function measureStartup({ locks, startApplication }, { quick }) {
  const applications = {};
  async function restart(library) {
    applications[library]?.kill();
    applications[library] = await startApplication({ library });
    return applications[library].startup;
  }
  const turns = Object.fromEntries(locks.map((lock) => [lock, () => restart(lock)]));
  const { of } = await compare(turns, { rounds: quick ? 1 : STARTS, warmUp: false });

  const rowOf = async (lock) => [
    lock,
    ...["firstLockMs", "cpuMs", "residentMb"].map((field) => of(lock, field)),
    await applications[lock].ask("hold", quick ? 50 : LONG_JOB_MS),
  ];
  return Promise.all(locks.map(rowOf));
}
