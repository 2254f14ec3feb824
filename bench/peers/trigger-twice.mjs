/**
 * Triggers one job on two pods, and prints how often it ran, for each pair of releases that ./pod.mjs
 * exports: `node trigger-twice.mjs during|after "skips tryBoth" …`. The second trigger comes during or after
 * the first pod's run.
 */
import { AsyncResource } from "node:async_hooks";
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";

/** A pod that hasn't skipped the job by then is waiting for it. */
const PATIENCE_MS = 500;

const [when, ...pairs] = process.argv.slice(2);
// Each instance of the module has its own client and locker.
const pods = await Promise.all(["a", "b"].map((name) => import(`${pathToFileURL("pod.mjs").href}?${name}`)));
// The first lock on a new server is slow.
for (const pod of pods) await pod.waitForNew(randomUUID(), () => {});

async function countRuns(pair) {
  const [first, second] = pair.split(" ").map((release, i) => pods[i][release]);
  const key = randomUUID();
  let runs = 0;
  let duplicate;
  // The second pod stands for another process, so its call must not look nested in the first pod's run.
  const triggerSecond = AsyncResource.bind(() => (duplicate = second(key, async () => runs++)));

  await first(key, async () => {
    runs++;
    if (when === "during") await Promise.race([triggerSecond(), sleep(PATIENCE_MS)]);
  });
  await (duplicate ?? triggerSecond());
  return runs;
}

const counts = {};
for (const pair of pairs) counts[pair] = await countRuns(pair);
console.log(JSON.stringify(counts));
process.exit();
