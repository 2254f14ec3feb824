/** Conformance: locks whose TTL exceeds `maxValidityMs`, the quarantine and the token retention. */
import { longTtlMark } from "../../core/protocol/owner.js";
import { check, checkBetween, checkSame } from "./check.js";
import type { ConformanceCase } from "./case.js";
import { ALICE, BOB, casesOnStage, stageOn } from "./stage.js";

const DAY_MS = 86_400_000;
/** No owner is longer than this one. */
const LONG_ALICE = ALICE.replace(":", `${longTtlMark(DAY_MS, 0)}:`);
const CONFIRMATIONS = 3;
/** Sums of fractions of milliseconds are not exact. */
const ROUNDING_MS = 1;

export const longLockCases: readonly ConformanceCase[] = casesOnStage([], {
  async "a lock of one day keeps its expiry when it is refused to a waiter, confirmed, or extended by less"(
    stage,
    context,
  ) {
    const { earlyByMs, lateByMs } = context.capabilities;
    const sentAt = context.nowMs();
    const token = await stage.grant(LONG_ALICE, { ttlMs: DAY_MS });
    const grantedAt = context.nowMs();
    // A coarse clock rounds both when the expiry is written and when it is read.
    const slackMs = 2 * (earlyByMs + lateByMs) + context.toleranceMs + ROUNDING_MS;
    const checkLeft = async (when: string, delayMs = 0): Promise<void> => {
      const max = DAY_MS - (context.nowMs() - grantedAt) + slackMs + delayMs;
      const is = (await stage.inspect()).lock?.remainingMs ?? 0;
      checkBetween(`the time left ${when}`, { is, min: DAY_MS - (context.nowMs() - sentAt) - slackMs, max });
    };

    checkSame("the reply to another owner", (await stage.acquire(BOB)).kind, "held");
    await checkLeft("after a refusal");

    checkSame("the reply to a short extension", await stage.extend(LONG_ALICE, { token }), "extended");
    await checkLeft("after a short extension");

    // A confirmation that is slow to arrive moves the expiry by its own delay.
    let slowestMs = 0;
    for (let i = 0; i < CONFIRMATIONS; i++) {
      const askedAt = context.nowMs();
      const ttlMs = Math.floor(DAY_MS - (askedAt - sentAt));
      checkSame("the reply to a confirmation", await stage.extend(LONG_ALICE, { token, ttlMs }), "extended");
      slowestMs = Math.max(slowestMs, context.nowMs() - askedAt);
    }
    await checkLeft("after its confirmations", slowestMs);

    checkSame("the reply to the release", await stage.release(LONG_ALICE), "released");
    check((await stage.grant(BOB)) > token, "the next fence must be higher");
  },
  async "the counter's retention counts from the expiry of its lock"({ shortMs }, context) {
    const retentionMs = 2 * shortMs;
    const long = await stageOn(context, { tokenRetentionMs: retentionMs });
    const checkRetained = async (when: string): Promise<void> => {
      // A store without a wall clock doesn't report this, and is only checked by the wait below.
      const { lock, counterLeftMs = Infinity } = await long.inspect();
      const beyondMs = counterLeftMs - (lock?.remainingMs ?? 0);
      check(
        beyondMs >= retentionMs - ROUNDING_MS - context.toleranceMs,
        `${when}, the counter outlasts its lock by only ${beyondMs} ms`,
      );
    };

    const token = await long.grant(LONG_ALICE, { ttlMs: DAY_MS / 2 });
    await checkRetained("after the grant");
    await long.extend(LONG_ALICE, { token, ttlMs: DAY_MS });
    await checkRetained("after an extension");
    await long.raise({ owner: LONG_ALICE, fence: token, token: token + 1n });
    await checkRetained("after a raise");
    await long.extend(LONG_ALICE, { token });
    await checkRetained("after a short extension");
    await long.release(LONG_ALICE);

    const abandoned = await stageOn(context, { tokenRetentionMs: retentionMs });
    const ttlMs = 1.5 * retentionMs;
    const inTime = abandoned.within(ttlMs + retentionMs);
    const fence = await abandoned.grant(ALICE, { ttlMs });
    await abandoned.outlive(ttlMs);
    await inTime(() => abandoned.shows({ counter: fence }));
  },
});
