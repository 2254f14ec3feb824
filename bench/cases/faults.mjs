/**
 * Compares each library with one of three servers slow, hung or dead against the same library on three healthy
 * servers.
 */
import { LIBRARIES } from "../libraries.mjs";
import { compare } from "../measure.mjs";

const HEALTHY = "healthy";
const SLOW_MS = 5;
/** Without a timeout, some of the other libraries wait indefinitely. */
const COMMAND_TIMEOUT_MS = 500;

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function faults({ quick, startRedises, startDetour, startWorker }) {
  const conditions = {
    [HEALTHY]: () => undefined,
    [`slow by ${SLOW_MS} ms`]: () => undefined,
    hung: (server) => server.freeze(),
    dead: (server) => server.kill(),
  };
  const workers = LIBRARIES.map((library) => ({ library, worker: startWorker() }));
  const turns = {};
  for (const [condition, begin] of Object.entries(conditions)) {
    const servers = await startRedises(3);
    const third = condition.startsWith("slow") ? await startDetour(servers[2], SLOW_MS) : servers[2];
    const ports = [servers[0].port, servers[1].port, third.port];
    for (const { library, worker } of workers) {
      const as = condition;
      await worker.open({ as, library, ports, commandTimeout: COMMAND_TIMEOUT_MS });
      turns[`${library}, ${condition}`] = () => worker.measure({ as, ms: quick ? 20 : 300, mayFail: true });
    }
    await begin(third);
  }
  const seen = await compare(turns, { rounds: quick ? 1 : 5 });
  const rows = Object.keys(conditions).flatMap((condition) =>
    LIBRARIES.map((library) => {
      const name = `${library}, ${condition}`;
      const [p50, p99, failed] = ["p50", "p99", "failed"].map((field) => seen.of(name, field));
      const against = seen.ratio(name, `${library}, ${HEALTHY}`, "p50");
      return [condition, library, p50 / 1_000, p99 / 1_000, against, failed * 100];
    }),
  );
  const columns = ["third server", "library", "median, ms", "p99, ms", "ratio to healthy", "failed, %"];
  return { columns, rows: rows.filter(([condition]) => condition !== HEALTHY) };
}
