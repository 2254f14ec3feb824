/**
 * Conformance: a session releases a lock on the version that it remembers, and that version is out of date.
 * In each case Alice's session knows nothing of what has happened, since other sessions did it.
 */
import { checkSame } from "./check.js";
import type { ConformanceCase, ConformanceContext } from "./case.js";
import {
  ALICE,
  answer,
  BOB,
  casesOnStage,
  wipedBackend,
  putInService,
  stageWith,
  type Stage,
} from "./stage.js";

export const staleReleaseCases: readonly ConformanceCase[] = [
  ...casesOnStage([], {
    async "a release after the lock has expired leaves the next holder's lock alone"(stage, context) {
      await stage.grant(ALICE, { ttlMs: stage.shortMs });
      await stage.outlive(stage.shortMs);
      await checkLateRelease(stage, await elsewhere(stage, context), context);
    },
    async "a release after a forced release leaves the next holder's lock alone"(stage, context) {
      await stage.grant(ALICE);
      const other = await elsewhere(stage, context);
      await other.session.forceRelease(stage.key);
      await checkLateRelease(stage, other, context);
    },
    async "a release after a forced release is rejected, even if the key is still free"(stage, context) {
      await stage.grant(ALICE);
      await (await context.open()).forceRelease(stage.key);
      checkSame("the reply", await stage.release(ALICE), "not-owner");
    },
    async "a release keeps a counter that another session has raised"(stage, context) {
      const counter = (await stage.grant(ALICE)) + 1_000_000_000n;
      await (await context.open()).raiseCounter(stage.key, counter);
      checkSame("the reply", await stage.release(ALICE), "released");
      await stage.shows({ owner: undefined, counter });
    },
  }),
  ...casesOnStage(["restart-lost"], {
    async "a release after a data loss leaves the next holder's lock alone, though versions start over"(
      _,
      context,
    ) {
      // Both locks are the first after a data loss, so a store that counts its writes gives them the same
      // version.
      const key = context.freshKey();
      const afterLoss = async (): Promise<Stage> => {
        const { session } = await wipedBackend(context);
        await putInService(context, session);
        return stageWith(context, session, key);
      };
      const stage = await afterLoss();
      await stage.grant(ALICE);
      await checkLateRelease(stage, await afterLoss(), context);
    },
  }),
];

/** The same key in another session. */
async function elsewhere({ key }: Stage, context: ConformanceContext): Promise<Stage> {
  return stageWith(context, await context.open(), key);
}

/** Bob takes the key that Alice has lost, and then Alice releases it. */
async function checkLateRelease(alice: Stage, bob: Stage, context: ConformanceContext): Promise<void> {
  const fence = await bob.grant(BOB);
  checkSame("the reply to the former holder", await answer(context, () => alice.release(ALICE)), "not-owner");
  await bob.shows({ owner: BOB, fence, counter: fence });
}
