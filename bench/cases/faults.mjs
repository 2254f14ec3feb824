/**
 * Compares each library with one of three servers slow, hung or dead against the same library on three
 * healthy servers.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { COMMAND_TIMEOUT_MS, LIBRARIES } from "../libraries.mjs";
import { compare } from "../measure.mjs";

const HEALTHY = "healthy";
/** The proxy's timers add a little more, so the table doesn't name this figure. */
const SLOW_MS = 5;
const WARM_UP_MS = 1_500;

const CONDITIONS = {
  [HEALTHY]: {},
  slow: { delayMs: SLOW_MS },
  hung: { takeDown: (server) => server.freeze() },
  dead: { takeDown: (server) => server.kill() },
};

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export function faults(tools) {
  return measureConditions(Object.keys(CONDITIONS), tools);
}

/** The part of {@link faults} for a run without arguments. */
export function hungServer(tools) {
  return measureConditions([HEALTHY, "hung"], tools);
}

async function measureConditions(conditions, { quick, startRedises, startDetour, startWorker }) {
  async function turn(worker, condition) {
    const run = await worker.measure({ as: condition, ms: quick ? 20 : 200, mayFail: true });
    const medianMs = run.p50 / 1_000;
    // A library that doesn't wait for the third server leaves requests behind, whose timeouts would disturb
    // the next turn.
    if (CONDITIONS[condition].takeDown && medianMs < COMMAND_TIMEOUT_MS) await sleep(COMMAND_TIMEOUT_MS);
    return { ...run, medianMs };
  }

  const workers = LIBRARIES.map((library) => ({ library, worker: startWorker() }));
  const turns = {};
  for (const condition of conditions) {
    const { delayMs, takeDown } = CONDITIONS[condition];
    const servers = await startRedises(3);
    const third = delayMs === undefined ? servers[2] : await startDetour(servers[2], delayMs);
    const ports = [servers[0].port, servers[1].port, third.port];
    for (const { library, worker } of workers) {
      await worker.open({ as: condition, library, ports, commandTimeout: COMMAND_TIMEOUT_MS });
      turns[`${library}, ${condition}`] = () => turn(worker, condition);
    }
    await takeDown?.(third);
  }
  if (!quick) for (const { worker } of workers) await worker.measure({ as: HEALTHY, ms: WARM_UP_MS });

  const { of, summary, ratio, tail } = await compare(turns, { rounds: quick ? 1 : 5, warmUp: false });
  const rows = conditions.flatMap((condition) =>
    LIBRARIES.map((library) => {
      const name = `${library}, ${condition}`;
      const timesMs = [summary(name, "medianMs"), tail(name, 0.99) / 1_000];
      const against = condition === HEALTHY ? null : ratio(name, `${library}, ${HEALTHY}`, "medianMs");
      return [condition, library, ...timesMs, against, of(name, "failed") * 100];
    }),
  );
  const columns = ["third server", "library", "median, ms", "p99, ms", "ratio to healthy", "failed, %"];
  return { columns, rows };
}
