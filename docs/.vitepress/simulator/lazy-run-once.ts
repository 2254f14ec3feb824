/** Stands in for `jobs/run/run-once.ts` in the browser. Only one scenario needs it, so the start page doesn't load it. */
import type * as RunOnce from "../../../src/jobs/run/run-once.js";

let loaded: typeof RunOnce | undefined;

/** Call this before the world starts, because simulated time doesn't wait for the network. */
export async function loadRunOnce(): Promise<void> {
  loaded ??= await import("../../../src/jobs/run/run-once.js");
}

export const runOnce: typeof RunOnce.runOnce = (...args) => {
  if (loaded === undefined) throw new Error("runOnce has not been loaded");
  return loaded.runOnce(...args);
};
