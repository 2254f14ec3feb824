/** Conformance: what an owner can do with its lock: raise its token, extend it and release it. */
import { checkSame } from "./check.js";
import type { ConformanceCase } from "./case.js";
import { ALICE, BOB, casesOnStage } from "./stage.js";

export const ownerCases: readonly ConformanceCase[] = casesOnStage([], {
  async "a raise stores the token, never lowers the counter, and keeps the fence of the lock"(stage) {
    const fence = await stage.grant(ALICE);
    const counter = fence + 1_000_000_000n;
    for (const token of [counter, fence, 1n]) {
      checkSame("the reply", await stage.raise({ owner: ALICE, fence, token }), "raised");
      await stage.shows({ owner: ALICE, fence, counter });
    }
    await stage.release(ALICE);
    checkSame("the next fence", await stage.grant(BOB), counter + 1n);
  },
  async "a raise does not lengthen the lock"(stage) {
    const fence = await stage.grant(ALICE, { ttlMs: stage.shortMs });
    await stage.raise({ owner: ALICE, fence, token: fence });
    await stage.outlive(stage.shortMs);
    await stage.shows({ owner: undefined });
  },
  async "a raise needs the owner and the fence of a lock, or it is rejected and changes nothing"(stage) {
    const refuses = async (owner: string, fence: bigint, counter: bigint): Promise<void> => {
      const reply = await stage.raise({ owner, fence, token: counter + 100n });
      checkSame("the reply", reply, "refused");
      await stage.shows({ counter });
    };
    await refuses(ALICE, 5n, 0n);
    const first = await stage.grant(ALICE);
    await stage.release(ALICE);
    await refuses(ALICE, first, first);
    const fence = await stage.grant(ALICE);
    for (const other of [first, fence - 1n, fence + 1n]) await refuses(ALICE, other, fence);
    await refuses(BOB, fence, fence);
  },
  async "an extend stores the token, keeps the fence, and never shortens the lock"(stage) {
    const fence = await stage.grant(ALICE);
    for (const token of [fence + 100n, fence]) {
      checkSame("the reply", await stage.extend(ALICE, { token, ttlMs: stage.shortMs }), "extended");
      await stage.shows({ fence, counter: fence + 100n });
    }
    await stage.outlive(stage.shortMs);
    checkSame("the reply to another", (await stage.acquire(BOB)).kind, "held");
  },
  async "another owner can't shorten a lock"(stage) {
    await stage.grant(ALICE);
    checkSame("the reply", await stage.session.shorten(stage.key, BOB, stage.shortMs), "not-owner");
    await stage.outlive(stage.shortMs);
    await stage.shows({ owner: ALICE });
  },
  async "an extend of another owner's lock is rejected and changes nothing, even if it may heal"(stage) {
    const inTime = stage.within(stage.shortMs);
    const fence = await stage.grant(ALICE, { ttlMs: stage.shortMs });
    await inTime(async () => {
      for (const mayHeal of [false, true]) {
        const reply = await stage.extend(BOB, { token: fence + 100n, mayHeal });
        checkSame("the reply", reply, "not-owner");
      }
      await stage.shows({ owner: ALICE, counter: fence });
    });
    await stage.outlive(stage.shortMs);
    await stage.shows({ owner: undefined });
  },
  async "an extend that may not heal is rejected when there is no lock, and stores nothing"(stage) {
    checkSame("the reply", await stage.extend(ALICE, { token: 9n }), "not-owner");
    await stage.shows({ owner: undefined, counter: 0n });
    const fence = await stage.grant(ALICE);
    await stage.release(ALICE);
    const late = await stage.extend(ALICE, { token: fence + 100n });
    checkSame("the reply after a release", late, "not-owner");
    await stage.shows({ owner: undefined, counter: fence });
  },
  async "an extend that may heal recreates a missing lock with the token as its fence, and never lowers the counter"(
    stage,
    context,
  ) {
    const token = context.proposal();
    const inTime = stage.within(stage.shortMs);
    const reply = await stage.extend(ALICE, { token, ttlMs: stage.shortMs, mayHeal: true });
    checkSame("the reply", reply, "recreated");
    await inTime(async () => {
      await stage.shows({ owner: ALICE, fence: token, counter: token });
      checkSame("the reply to another", (await stage.acquire(BOB)).kind, "held");
      const raised = await stage.raise({ owner: ALICE, fence: token, token: token + 5n });
      checkSame("the reply to a raise with that fence", raised, "raised");
    });
    await stage.outlive(stage.shortMs);
    checkSame("the fence after its TTL", await stage.grant(BOB, { proposal: token }), token + 6n);
    await stage.release(BOB);
    checkSame("the reply", await stage.extend(ALICE, { token, mayHeal: true }), "recreated");
    await stage.shows({ counter: token + 6n });
  },
  async "only one of several concurrent heals succeeds"(stage, context) {
    const token = context.proposal();
    const replies = await Promise.all(
      [ALICE, BOB, ALICE, BOB].map((owner) => stage.extend(owner, { token, mayHeal: true })),
    );
    const { lock } = await stage.inspect();
    const confirmed = replies.map((reply, i) => (reply === "not-owner" ? undefined : [ALICE, BOB][i % 2]));
    const owners = new Set(confirmed.filter((owner) => owner !== undefined));
    checkSame("the owners that were confirmed", [...owners], [lock?.owner]);
    const recreated = replies.filter((reply) => reply === "recreated").length;
    checkSame("the number of locks made", recreated, 1);
  },
  async "a release by the owner frees the lock at once, and any other is rejected and changes nothing"(
    stage,
  ) {
    checkSame("the reply for an unused key", await stage.release(ALICE), "not-owner");
    await stage.shows({ owner: undefined, counter: 0n });
    const fence = await stage.grant(ALICE);
    checkSame("the reply to another owner", await stage.release(BOB), "not-owner");
    await stage.shows({ owner: ALICE, fence });
    checkSame("the reply to the owner", await stage.release(ALICE), "released");
    await stage.shows({ owner: undefined, counter: fence });
    checkSame("the reply to a second release", await stage.release(ALICE), "not-owner");
    await stage.grant(BOB);
  },
  async "a forced release frees any owner's lock, keeps the counter, and reports whether there was a lock"(
    stage,
  ) {
    checkSame("the reply without a lock", await stage.session.forceRelease(stage.key), false);
    const fence = await stage.grant(ALICE);
    await stage.raise({ owner: ALICE, fence, token: fence + 100n });
    const forBob = await stage.session.forceRelease(stage.key, (owner) => owner === BOB);
    checkSame("the reply to one that is meant for another owner", forBob, false);
    checkSame("the reply with a lock", await stage.session.forceRelease(stage.key), true);
    await stage.shows({ owner: undefined, counter: fence + 100n });
    checkSame("the reply to a second one", await stage.session.forceRelease(stage.key), false);
    checkSame("the reply to the owner's extend", await stage.extend(ALICE, { token: fence }), "not-owner");
    checkSame("the next fence", await stage.grant(BOB, { proposal: fence }), fence + 101n);
  },
});
