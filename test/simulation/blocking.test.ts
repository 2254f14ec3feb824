/** Nothing renews a lease while its callback blocks the event loop. */
import { expect, test } from "vitest";
import { checkExclusion } from "./checkers/exclusion.js";
import { checkStaleWrites } from "./checkers/stale-writes.js";
import { drive } from "./drain.js";
import { drawPlan } from "./plan.js";
import { runWorld } from "./world.js";

test("a holder that blocks its event loop past its lease loses the lock, and its token fences it", async () => {
  let fencedWrites = 0;
  for (let seed = 1; seed <= 5; seed++) {
    const plan = drawPlan(seed, "blocked-event-loop");
    const faults = plan.faults.filter(({ kind }) => kind === "block");
    const { history } = await drive(runWorld({ ...plan, faults }, undefined));

    expect([...checkExclusion(history), ...checkStaleWrites(history)]).toEqual([]);
    fencedWrites += history.writes.filter(({ accepted }) => !accepted).length;
  }
  expect(fencedWrites).toBeGreaterThan(0);
});
