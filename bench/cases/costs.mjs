/** Three costs that the other cases hide, because those lock all the time, and mostly on Redis. */
import { execFile } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { startSetup } from "../application/setups.mjs";
import { OURS } from "../libraries.mjs";
import { compare } from "../measure.mjs";

/** A locker asks every server once a second, to notice a dead one. */
const IDLE_MS = 1_500;
const LEASES = 2_000;

/** Prints the nanoseconds per `await`, in a process that has called the method named in its argument. */
const AWAITS = `
  import { createLocker } from "${new URL("../../dist/lib/index.js", import.meta.url).href}";
  import { memory } from "${new URL("../../dist/lib/backends/memory.js", import.meta.url).href}";
  const locker = createLocker({ backends: [memory()] });
  await (process.argv[1] === "withRead" ? locker.readWriteLock("k").withRead(() => {}) : locker.withLock("k", () => {}));
  const from = performance.now();
  for (let i = 0; i < 1e6; i++) await i;
  console.log(performance.now() - from);`;

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function costs(tools) {
  const { quick } = tools;
  const start = async (setup) => (await startSetup(setup, tools)).startApplication({ library: OURS });
  const [mixed, redis] = [await start("mixed quorum"), await start("three Redis")];

  async function rowOf(cost, subjects, rounds) {
    const { summary } = await compare(subjects, { rounds: quick ? 1 : rounds, warmUp: !quick });
    tools.progress(cost);
    return [cost, ...Object.keys(subjects).flatMap((name) => [name, summary(name, "value")])];
  }

  const lockAfter = (pauseMs) => async () => {
    await mixed.ask("runCallers", { callers: 1, workMs: 1, ms: 200 });
    await sleep(pauseMs);
    return { value: (await mixed.ask("runCallers", { callers: 1, workMs: 20, ms: 0 })).p50 };
  };
  const holding =
    ({ ask }) =>
    async () => ({
      value: await ask("holdMany", quick ? { count: 20, ms: 100 } : { count: LEASES, ms: 6_000 }),
    });
  const awaitsAfter = (method) => async () => {
    const { stdout } = await promisify(execFile)(process.execPath, [
      "--input-type=module",
      "--eval",
      AWAITS,
      method,
    ]);
    return { value: Number(stdout) };
  };

  return {
    columns: ["cost", "when", "figure", "compared with", "its figure"],
    rows: [
      await rowOf(
        "added latency on the mixed quorum, ms",
        { "after an idle spell": lockAfter(IDLE_MS), "while busy": lockAfter(0) },
        15,
      ),
      await rowOf(
        `${LEASES.toLocaleString("en-US")} held leases, % of a core`,
        { "mixed quorum": holding(mixed), "three Redis": holding(redis) },
        3,
      ),
      await rowOf(
        "any `await` in the process, ns",
        { "after `withRead`": awaitsAfter("withRead"), "after `withLock`": awaitsAfter("withLock") },
        5,
      ),
    ],
  };
}
