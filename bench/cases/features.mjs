/** How long each feature takes on three Redis servers, at a usual size and at ten times that. */
import { startSetup } from "../application/setups.mjs";
import { FEATURES } from "../features/catalog.mjs";
import { cellText } from "../figures.mjs";
import { OURS } from "../libraries.mjs";
import { compare } from "../measure.mjs";

const GROWTH = 10;
/** On a slow machine, V8 is still optimizing after one second. */
const WARM_UP_MS = 2_500;
/** Long enough to include garbage collections in every turn. */
const TURN_MS = 200;
const ROUNDS = 5;

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function features(tools) {
  const rows = [];
  for (const [feature, { size, unit, rival }] of Object.entries(FEATURES)) {
    const sizes = [size, GROWTH * size];
    const figures = [];
    for (const each of sizes)
      figures.push(...(await tools.scope(() => measureFeature(feature, each, tools))));
    rows.push([feature, `${sizes.map(cellText).join(" and ")} ${unit}`, rival, ...figures]);
    tools.progress(feature);
  }
  const figures = ["ours, ms", "theirs, ms", "ours at ten times, ms", "theirs at ten times, ms"];
  return { columns: ["feature", "sizes", "compared with", ...figures], rows };
}

/** On new servers, because a listing would also read what the other features have left behind. */
async function measureFeature(feature, size, tools) {
  const { rival, needsPostgres } = FEATURES[feature];
  const urls = (await startSetup("three Redis", tools)).running.map(({ url }) => url);
  const postgresUrl = needsPostgres && (await tools.startServer("postgres")).url;

  const turns = {};
  for (const [side, library] of Object.entries({ ours: OURS, theirs: rival })) {
    const worker = tools.startWorker(new URL("../features/worker.mjs", import.meta.url));
    await worker.open({ feature, side, library, size, urls, postgresUrl });
    if (!tools.quick) await worker.measure({ ms: WARM_UP_MS });
    turns[side] = () => worker.measure({ ms: tools.quick ? 0 : TURN_MS });
  }
  const { summary } = await compare(turns, { rounds: tools.quick ? 1 : ROUNDS, warmUp: false });
  return [summary("ours", "ms"), summary("theirs", "ms")];
}
