/** What a lock on a free key adds to a request, and to the start of a process. */
import { SETUPS, startSetup } from "../application/setups.mjs";
import { OURS } from "../libraries.mjs";
import { compare } from "../measure.mjs";
import { counted } from "../tools.mjs";

/** @typedef {import("../tools.mjs").Tools} Tools */

const LOCAL_SETUPS = Object.keys(SETUPS).filter((name) => SETUPS[name].roundTripMs === undefined);
const CALLERS = [1, 32, 128];
const WORK_MS = 20;
const TURN_MS = 300;
const ROUNDS = 5;
/** For each number of callers. Short work means many locks, so that V8 soon optimizes the code. */
const WARM_UP = { workMs: 1, ms: 700 };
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
  return {
    columns: ["servers", ...LATENCY_COLUMNS],
    rows: await onSetups(LOCAL_SETUPS, measureLatency, tools),
  };
}

/** Like {@link latency}, for servers that aren't on the same host. @param {Tools} tools */
export function network(tools) {
  return latencyOn("three Redis, 1 ms away", tools);
}

/**
 * The part of {@link latency} for one setup, measured in the same way.
 * @param {keyof typeof SETUPS} setup @param {Tools} tools
 */
export async function latencyOn(setup, tools) {
  return { columns: LATENCY_COLUMNS, rows: await onSetup(setup, measureLatency, tools) };
}

/** @param {Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function startup(tools) {
  const figures = ["first lock, ms", "CPU time, ms", "memory, MB", "after a long job, MB"];
  const healthy = LOCAL_SETUPS.filter((name) => !SETUPS[name].hangs);
  return { columns: ["servers", "lock", ...figures], rows: await onSetups(healthy, measureStartup, tools) };
}

async function onSetups(names, measureSetup, tools) {
  const rows = [];
  for (const name of names) {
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

async function measureLatency(
  { kinds, locks, hangs, running, variantsOf, startApplication, rounds = ROUNDS },
  { quick },
) {
  const countsRequests = !hangs && kinds.every((kind) => kind === "redis");
  const readsPerServer = async () => (countsRequests ? (await counted(running)).reads / running.length : 0);
  async function turn({ ask }, callers) {
    const before = await readsPerServer();
    const run = await ask("runCallers", { callers, workMs: WORK_MS, ms: quick ? 100 : TURN_MS });
    return { ...run, requests: ((await readsPerServer()) - before) / run.locks };
  }

  // Every round covers every number of callers, so that those rows can be compared too.
  const nameOf = ({ library, pipelining = false }, callers) => [library, pipelining, callers].join();
  const turns = {};
  for (const variant of locks.flatMap(variantsOf)) {
    const application = await startApplication(variant);
    for (const callers of CALLERS) {
      if (!quick) await application.ask("runCallers", { callers, ...WARM_UP });
      turns[nameOf(variant, callers)] = () => turn(application, callers);
    }
  }
  const { of, summary, ratio, tail } = await compare(turns, { rounds: quick ? 1 : rounds, warmUp: false });

  function rowOf(callers, lock) {
    const [best] = variantsOf(lock)
      .map((variant) => nameOf(variant, callers))
      .toSorted((a, b) => of(a, "p50") - of(b, "p50"));
    const ours = nameOf({ library: OURS }, callers);
    const times = [summary(best, "p50"), tail(best, 0.95), of(best, "cpuMs")];
    const requests = countsRequests ? of(best, "requests") : null;
    return [callers, lock, ...times, requests, lock === OURS ? null : ratio(ours, best, "p50")];
  }
  return CALLERS.flatMap((callers) => locks.map((lock) => rowOf(callers, lock)));
}

async function measureStartup({ locks, startApplication }, { quick }) {
  const applications = {};
  async function restart(library) {
    applications[library]?.kill();
    applications[library] = await startApplication({ library });
    return applications[library].startup;
  }
  const turns = Object.fromEntries(locks.map((lock) => [lock, () => restart(lock)]));
  const { of, summary } = await compare(turns, { rounds: quick ? 1 : ROUNDS, warmUp: false });

  const rowOf = async (lock) => [
    lock,
    summary(lock, "firstLockMs"),
    ...["cpuMs", "residentMb"].map((field) => of(lock, field)),
    await applications[lock].ask("hold", quick ? 50 : LONG_JOB_MS),
  ];
  return Promise.all(locks.map(rowOf));
}
