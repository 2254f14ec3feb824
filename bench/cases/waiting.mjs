/** Processes contending for one key: throughput, wait times and the load on the servers. */
import { LIBRARIES } from "../libraries.mjs";
import { compare, median, quantile } from "../measure.mjs";
import { counted } from "../tools.mjs";

const PROCESSES = 10;
const HOLD_MS = 5;
const THINK_MS = 50;
const OURS = "quorum-lock";
const FIGURES = ["perSecond", "p50", "p99", "handOver", "commands"];

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function waiting({ quick, startRedises, startWorker }) {
  const seconds = quick ? 1 : 3;
  const plan = { as: "lock", holdMs: HOLD_MS, thinkMs: THINK_MS, seconds };

  async function turn(library, { ports, living, round }) {
    const workers = Array.from({ length: PROCESSES }, startWorker);
    const all = (act) => Promise.all(workers.map(act));
    try {
      await all((worker) => worker.open({ as: "lock", library, ports, waitMs: 12_000 }));
      await all((worker) => worker.measure({ as: "lock", ms: quick ? 50 : 2_000, atOnce: 4 }));
      const before = await counted(living);
      const turns = (
        await all((worker) => worker.contend({ ...plan, key: `busy ${library} ${round}` }))
      ).flat();
      const commands = (await counted(living)).commands - before.commands;
      return summary(turns, { seconds, commands: commands / ports.length });
    } finally {
      for (const worker of workers) worker.kill();
    }
  }

  const portsOf = (servers) => servers.map(({ port }) => port);
  const healthy = await startRedises(3);
  const turns = Object.fromEntries(
    LIBRARIES.map((library) => {
      const on = { ports: portsOf(healthy), living: healthy };
      return [library, (round) => turn(library, { ...on, round })];
    }),
  );
  const outvoted = await startRedises(3);
  const on = { ports: portsOf(outvoted), living: outvoted.slice(0, 2) };
  // Bootstrapping needs every server, so do it before killing one.
  await startWorker().open({ as: "lock", library: OURS, ports: on.ports });
  await outvoted[2].kill();
  turns[`${OURS}, one server dead`] = (round) => turn(OURS, { ...on, round });

  const seen = await compare(turns, { rounds: quick ? 1 : 3, warmUp: false });
  const rows = Object.keys(turns).map((name) => [name, ...FIGURES.map((field) => seen.of(name, field))]);
  const columns = ["library", "locks/s", "median wait, ms", "p99, ms", "hand-over, ms"];
  return { columns: [...columns, "commands per lock per server"], rows };
}

/** @param {readonly (readonly [asked: number, got?: number, released?: number])[]} turns */
function summary(turns, { seconds, commands }) {
  const end = Math.max(...turns.flat());
  const waits = turns.map(([asked, got = end]) => got - asked);
  const locks = turns.filter(([, got]) => got !== undefined).toSorted((a, b) => a[1] - b[1]);
  // Measured from the release, or from the next holder's request if that came later.
  const handOvers = locks.slice(1).map(([asked, got], i) => got - Math.max(asked, locks[i][2]));
  return {
    perSecond: locks.length / seconds,
    p50: median(waits),
    p99: quantile(waits, 0.99),
    handOver: median(handOvers),
    commands: commands / locks.length,
  };
}
