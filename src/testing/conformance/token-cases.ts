/** Conformance: fences, the counter that they come from, and its limits. */
import { MAX_FENCE } from "../../core/protocol/token.js";
import { checkBetween, checkRejects, checkSame } from "./check.js";
import type { ConformanceCase } from "./case.js";
import { ALICE, BOB, CAROL, casesOnStage, stageOn, stageWith } from "./stage.js";

const DAY_MICROS = 86_400_000_000n;

export const tokenCases: readonly ConformanceCase[] = [
  ...casesOnStage([], {
    async "the fence is the proposal, or the counter plus one if that is larger"(stage, context) {
      const proposal = context.proposal();
      const fences: bigint[] = [];
      const later = proposal + 1_000n;
      for (const each of [proposal, proposal, later, proposal - 1_000n]) {
        fences.push(await stage.grant(ALICE, { proposal: each }));
        await stage.release(ALICE);
      }
      checkSame("the list of fences", fences, [proposal, proposal + 1n, later, later + 1n]);
    },
    async "fences increase across release, forced release and expiry"(stage, context) {
      const proposal = context.proposal();
      const fences = [await stage.grant(ALICE, { proposal })];
      await stage.release(ALICE);
      fences.push(await stage.grant(BOB, { proposal: proposal - 5n }));
      await stage.session.forceRelease(stage.key);
      fences.push(await stage.grant(CAROL, { proposal: proposal - 9n, ttlMs: stage.shortMs }));
      await stage.outlive(stage.shortMs);
      fences.push(await stage.grant(ALICE, { proposal: proposal - 20n }));
      const should = [proposal, proposal + 1n, proposal + 2n, proposal + 3n];
      checkSame("the list of fences", fences, should);
    },
    async "fences are exact up to 2^53 - 2, after which a key gets none, and nothing is stored"(stage) {
      let fence = await stage.grant(ALICE);
      for (const below of [9n, 7n, 4n, 1n]) {
        const token = MAX_FENCE - below;
        await stage.raise({ owner: ALICE, fence, token });
        await stage.release(ALICE);
        fence = await stage.grant(ALICE);
        checkSame("the fence", fence, token + 1n);
        checkSame("the fence of a duplicate", await stage.grant(ALICE), fence);
        await stage.shows({ fence });
      }
      await stage.release(ALICE);
      await checkRejects("an acquire", "BACKEND_WRONG_TYPE", stage.acquire(BOB));
      await stage.shows({ owner: undefined, counter: MAX_FENCE });
    },
    async "the counter is kept for the retention time after its last use"({ shortMs }, context) {
      const retentionMs = 4 * shortMs;
      const uses = ["extend", "raise", "release"] as const;
      await Promise.all(
        uses.map(async (use) => {
          const stage = await stageOn(context, { tokenRetentionMs: retentionMs });
          const whileLocked = stage.within(retentionMs);
          const fence = await stage.grant(ALICE, { ttlMs: retentionMs });
          await context.waitMs(retentionMs * 0.6);
          await whileLocked(() => stage.shows({ owner: ALICE }));

          const whileRetained = stage.within(retentionMs);
          if (use === "extend") await stage.extend(ALICE, { token: fence, ttlMs: retentionMs });
          else if (use === "raise") await stage.raise({ owner: ALICE, fence, token: fence });
          else await stage.release(ALICE);
          await context.waitMs(retentionMs * 0.6);
          await whileRetained(async () =>
            checkSame(`the counter after the ${use}`, (await stage.inspect()).counter, fence),
          );
        }),
      );
    },
    async "a counter that is ahead of the clock is kept for longer than the retention time"(
      { shortMs },
      context,
    ) {
      const uses = ["raise-token", "grant", "extend", "release"] as const;
      const ahead = context.proposal() + 400n * DAY_MICROS;
      const kept = await Promise.all(
        uses.map(async (use) => {
          const stage = await stageOn(context, { tokenRetentionMs: shortMs });
          await stage.session.raiseCounter(stage.key, ahead);
          if (use !== "raise-token") await stage.grant(ALICE, { ttlMs: 2 * shortMs });
          if (use === "extend") await stage.extend(ALICE, { token: ahead + 1n, ttlMs: 2 * shortMs });
          if (use === "release") await stage.release(ALICE);

          await context.waitMs(4 * shortMs);
          // A store may keep every counter for a TTL longer, so also go by what it reports.
          const { counter, counterLeftMs = Infinity } = await stage.inspect();
          return counter >= ahead && counterLeftMs > (399 * Number(DAY_MICROS)) / 1000
            ? []
            : [`expires after the ${use}`];
        }),
      );
      checkSame("the list of counters that expire too soon", kept.flat(), []);
    },
  }),
  ...casesOnStage(["clamps"], {
    async "a proposal far from the backend's clock is clamped"({ session }, context) {
      const before = context.proposal();
      for (const proposal of [before + 400n * DAY_MICROS, MAX_FENCE - 1n, 1n, before - 400n * DAY_MICROS]) {
        // The backend's clock may itself be one skew away from ours.
        const skew = 2n * BigInt(context.deployment.clockSkewMs) * 1000n;
        const is = await stageWith(context, session).grant(ALICE, { proposal });
        checkBetween("the fence", { is, min: before - skew, max: context.proposal() + skew });
      }
    },
  }),
];
