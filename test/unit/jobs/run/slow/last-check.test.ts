/**
 * Closing a locker releases the lock of a run that hasn't started. So a run must check its lease and count as
 * started in one step. If there were an `await` in between, a close at that very moment would leave a job
 * running on a free key.
 */
import { expect, test } from "vitest";
import { createWorld, MINUTE, triggered, WAYS, type Way } from "../ways.js";

/** More microtasks than lie between the reply to a claim and the start of its job. */
const LAST_STEPS = 25;
const MAX_STEPS = 10_000;

/** Closes the locker that many microtasks after it has sent its claim, unless the job has started by then. */
async function closeAfter(way: Way, steps: number) {
  const world = await createWorld(1);
  const host = world.host();
  let step = 0;
  let startedAtStep: number | undefined;
  let owners: readonly (string | undefined)[] = [];

  const countAndClose = async (): Promise<void> => {
    for (; step < steps; step++) await Promise.resolve();
    if (startedAtStep === undefined) await host.locker.close();
  };
  host.at("claim", 1, () => void countAndClose());
  await way(world, host.locker, {}, async () => {
    startedAtStep = step;
    await world.time.sleep(1_000);
    owners = await world.owners("job");
  });
  await world.time.advance(2 * MINUTE - world.time.trueMs());
  return { startedAtStep, isUnlocked: startedAtStep !== undefined && owners[0] === undefined };
}

test.each(Object.entries({ ...WAYS, trigger: triggered }))(
  "%s never runs a job whose lock a close has released, whenever the close comes",
  async (_, way) => {
    const { startedAtStep = MAX_STEPS } = await closeAfter(way, MAX_STEPS);
    expect(startedAtStep).toBeLessThan(MAX_STEPS);

    const outcomes = [];
    for (let early = LAST_STEPS; early >= 0; early--)
      outcomes.push(await closeAfter(way, startedAtStep - early));
    expect(outcomes[0]?.startedAtStep, "the earliest close prevents the start").toBeUndefined();
    expect(outcomes.filter(({ isUnlocked }) => isUnlocked)).toEqual([]);
  },
);
