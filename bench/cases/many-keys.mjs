/** What a key costs in a call that locks many keys at once. */
import { startSetup } from "../application/setups.mjs";
import { OURS } from "../libraries.mjs";
import { compare } from "../measure.mjs";

const LOCKS = {
  "three Redis": [OURS, "redlock"],
  "mixed quorum": [OURS],
  PostgreSQL: [OURS],
};
/** The last is the most that one call accepts. */
const SIZES = [10, 100, 1_000];
const WARM_UP_MS = 700;
const TURN_MS = 300;
const ROUNDS = 7;

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function manyKeys(tools) {
  const rows = [];
  for (const setup of Object.keys(LOCKS)) {
    rows.push(...(await tools.scope(() => measureSetup(setup, tools))));
    tools.progress(setup);
  }
  const figures = SIZES.map((size) => `${size.toLocaleString("en-US")} keys, µs per key`);
  return { columns: ["servers", "lock", ...figures], rows };
}

/** Resolves to a row for each lock. redlock sends all keys in one command, so pipelining wouldn't help it. */
async function measureSetup(setup, tools) {
  const { quick } = tools;
  const { startApplication } = await startSetup(setup, tools);

  const turns = {};
  for (const library of LOCKS[setup]) {
    const { ask } = await startApplication({ library });
    for (const size of SIZES) {
      if (!quick) await ask("lockManyKeys", { size, ms: WARM_UP_MS });
      turns[`${library}, ${size}`] = () => ask("lockManyKeys", { size, ms: quick ? 0 : TURN_MS });
    }
  }
  const { summary } = await compare(turns, { rounds: quick ? 1 : ROUNDS, warmUp: false });

  return LOCKS[setup].map((lock) => [
    setup,
    lock,
    ...SIZES.map((size) => summary(`${lock}, ${size}`, "usPerKey")),
  ]);
}
