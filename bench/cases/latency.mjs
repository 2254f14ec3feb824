/** What a lock on a free key adds to a request. */
import { SETUPS, startSetup } from "../application/setups.mjs";
import { ratioOf } from "../figures.mjs";
import { OURS } from "../libraries.mjs";
import { compare } from "../measure.mjs";

/** @typedef {import("../tools.mjs").Tools} Tools */

const LOCAL_SETUPS = Object.keys(SETUPS).filter((name) => SETUPS[name].roundTripMs === undefined);
const CALLERS = [1, 32, 128];
const WORK_MS = 20;
const TURN_MS = 300;
const ROUNDS = 5;
/** For each number of callers. Short work means many locks, so that V8 soon optimizes the code. */
const WARM_UP = { workMs: 1, ms: 700 };
const COLUMNS = ["callers", "lock", "added, ms"];

/** @param {Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function latency(tools) {
  const rows = [];
  for (const setup of LOCAL_SETUPS) {
    const ofSetup = await tools.scope(() => measureLatency(setup, tools));
    rows.push(...ofSetup.map((row) => [setup, ...row]));
    tools.progress(setup);
  }
  return { columns: ["servers", ...COLUMNS], rows };
}

/** Like {@link latency}, for servers that aren't on the same host. @param {Tools} tools */
export async function network(tools) {
  return { columns: COLUMNS, rows: await measureLatency("three Redis, 1 ms away", tools) };
}

/**
 * One setup, for a run without arguments. It adds the ratio of our latency to that of each other lock.
 * @param {keyof typeof SETUPS} setup @param {Tools} tools
 */
export async function latencyRatios(setup, tools) {
  const latencies = await measureLatency(setup, tools);
  const rows = latencies.map(([callers, lock, addedMs]) => {
    const [, , oursMs] = latencies.find((row) => row[0] === callers && row[1] === OURS);
    return [callers, lock, addedMs, lock === OURS ? null : ratioOf(oursMs, addedMs)];
  });
  return { columns: [...COLUMNS, "ours ÷ theirs"], rows };
}

/** Resolves to a row for each number of callers and each lock. */
async function measureLatency(setup, tools) {
  const { quick } = tools;
  const { locks, rounds = ROUNDS } = SETUPS[setup];
  const { variantsOf, startApplication } = await startSetup(setup, tools);

  // Every round covers every number of callers, so that those rows can be compared too.
  const nameOf = ({ library, pipelining }, callers) => [library, pipelining, callers].join();
  const turns = {};
  for (const variant of locks.flatMap(variantsOf)) {
    const { ask } = await startApplication(variant);
    for (const callers of CALLERS) {
      if (!quick) await ask("runCallers", { callers, ...WARM_UP });
      const turn = { callers, workMs: WORK_MS, ms: quick ? 100 : TURN_MS };
      turns[nameOf(variant, callers)] = () => ask("runCallers", turn);
    }
  }
  const { summary } = await compare(turns, { rounds: quick ? 1 : rounds, warmUp: false });

  function rowOf(callers, lock) {
    const [best] = variantsOf(lock)
      .map((variant) => summary(nameOf(variant, callers), "p50"))
      .toSorted((a, b) => a.median - b.median);
    return [callers, lock, best];
  }
  return CALLERS.flatMap((callers) => locks.map((lock) => rowOf(callers, lock)));
}
