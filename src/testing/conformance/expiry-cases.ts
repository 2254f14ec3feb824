/** Conformance: lock expiry. A slow host can hide a violation here, but never cause a false one. */
import { check, checkBetween, checkSame } from "./check.js";
import type { ConformanceCase, ConformanceContext } from "./case.js";
import { ALICE, BOB, casesOnStage } from "./stage.js";

/** Polling runs every millisecond, starting this long before the earliest permitted expiry. */
const WATCH_FROM_MS = 15;
/** After that, only an expiry that is far too late counts as a violation. */
const LATER_EVERY_MS = 25;
/** Sums of fractions of milliseconds are not exact. */
const ROUNDING_MS = 0.001;

export const expiryCases: readonly ConformanceCase[] = casesOnStage([], {
  async "another owner's lock is reported as held, with the correct remaining time if the backend reports one"(
    stage,
    context,
  ) {
    await tellsTimeLeft(context, {
      ttlMs: stage.longMs,
      // A waiter must not retry before the lock can have expired.
      lessByMs: 0,
      begin: () => stage.grant(ALICE),
      left: async () => {
        const reply = await stage.acquire(BOB);
        checkSame("the reply to another owner", reply.kind, "held");
        return reply.kind === "held" ? reply.remainingMs : undefined;
      },
    });
  },
  async "an extend by the owner gives the lock a whole TTL from now, and inspect never reports more"(
    stage,
    context,
  ) {
    const inTime = stage.within(stage.shortMs);
    const token = await stage.grant(ALICE, { ttlMs: stage.shortMs });
    await context.waitMs(stage.shortMs / 3);
    await tellsTimeLeft(context, {
      ttlMs: stage.longMs,
      // With a coarse clock, inspect reports a lower bound.
      lessByMs: context.capabilities.lateByMs,
      begin: () =>
        inTime(async () => checkSame("the reply", await stage.extend(ALICE, { token }), "extended")),
      left: async () => (await stage.inspect()).lock?.remainingMs ?? Number.NaN,
    });
    await stage.shows({ owner: ALICE });
    await stage.outlive(stage.shortMs);
    checkSame("the reply to another after the first TTL", (await stage.acquire(BOB)).kind, "held");
  },
  async "a rejected acquire shortens a lock that would outlast one quarantine"(stage, context) {
    const { key, longMs } = stage;
    const fence = await stage.grant(ALICE, { ttlMs: longMs });
    const quarantineMs = longMs / 2;
    const other = await context.open({ quarantineMs });
    const request = { key, owner: BOB, ttlMs: longMs, proposal: context.proposal() };
    checkSame("the reply to another owner", (await other.acquire(request)).kind, "held");
    const { lock, counterLeftMs } = await other.inspect(key);
    checkSame("the lock", lock?.fence, fence);
    // A store without a wall clock can't have its clock set back.
    const maxRestMs = counterLeftMs === undefined ? longMs : quarantineMs;
    // Like any other expiry, the new one may be as late as the backend declares.
    const lateByMs = Math.max(2, context.capabilities.lateByMs);
    check(
      (lock?.remainingMs ?? 0) <= maxRestMs + lateByMs,
      `it lasts for another ${String(lock?.remainingMs)} ms`,
    );
  },
  async "a lock that its owner shortens lasts for the new TTL, and keeps its counter"(stage, context) {
    const { session, key, shortMs: ttlMs } = stage;
    const fence = await stage.grant(ALICE);
    const begin = async (): Promise<void> =>
      checkSame("the reply", await session.shorten(key, ALICE, ttlMs), "released");
    const gone = async (): Promise<boolean> => (await stage.inspect()).lock === undefined;
    await endsAfter(context, { ttlMs, begin, gone });
    await stage.shows({ counter: fence });
  },
  async "an extended lock expires after the TTL of the extension"(stage, context) {
    const ttlMs = stage.shortMs;
    const inTime = stage.within(ttlMs);
    const token = await stage.grant(ALICE, { ttlMs });
    await context.waitMs(ttlMs / 3);
    const begin = (): Promise<void> =>
      inTime(async () => checkSame("the reply", await stage.extend(ALICE, { token, ttlMs }), "extended"));
    const gone = async (): Promise<boolean> => (await stage.inspect()).lock === undefined;
    await endsAfter(context, { ttlMs, begin, gone });
  },
  async "another owner gets the lock once its TTL has passed, and not before"(stage, context) {
    const ttlMs = stage.shortMs;
    const gone = async (): Promise<boolean> => (await stage.acquire(BOB)).kind === "granted";
    await endsAfter(context, { ttlMs, begin: () => stage.grant(ALICE, { ttlMs }), gone });
  },
  async "an expired lock counts as none for each operation"(stage) {
    const fence = await stage.grant(ALICE, { ttlMs: stage.shortMs });
    await stage.outlive(stage.shortMs);
    const token = fence + 100n;
    checkSame("the reply to a raise", await stage.raise({ owner: ALICE, fence, token }), "refused");
    checkSame("the reply to an extend", await stage.extend(ALICE, { token }), "not-owner");
    checkSame("the reply to a release", await stage.release(ALICE), "not-owner");
    checkSame("the reply to a forced release", await stage.session.forceRelease(stage.key), false);
    await stage.shows({ owner: undefined, counter: fence });
    checkSame("the reply to a heal", await stage.extend(BOB, { token, mayHeal: true }), "recreated");
    await stage.release(BOB);
    check((await stage.grant(ALICE)) > token, "the owner of an expired lock must get a new fence");
  },
});

/** Fails unless `left` reports the lock's remaining time shortly after `begin`. Undefined is accepted. */
export async function tellsTimeLeft(
  context: ConformanceContext,
  of: {
    readonly ttlMs: number;
    /** How much too small the reported time may be. */
    readonly lessByMs: number;
    readonly begin: () => Promise<unknown>;
    readonly left: () => Promise<number | undefined>;
  },
): Promise<void> {
  const { earlyByMs, lateByMs } = context.capabilities;
  const sentAt = context.nowMs();
  await of.begin();
  const begunAt = context.nowMs();
  await context.waitMs(20);
  const askedAt = context.nowMs();
  const is = await of.left();
  if (is === undefined) return;
  checkBetween("the lock's remaining time", {
    is,
    min: of.ttlMs - (context.nowMs() - sentAt) - earlyByMs - of.lessByMs - 1,
    max: of.ttlMs - (askedAt - begunAt) + lateByMs + 1,
  });
}

interface Lasting {
  readonly ttlMs: number;
  /** The part of `ttlMs` that only allows for the resolution of the backend's clock. Default 0. */
  readonly resolutionMs?: number;
  readonly begin: () => Promise<unknown>;
  readonly gone: () => Promise<boolean>;
}

/** Fails if something certainly expired too early or too late. */
export async function endsAfter(context: ConformanceContext, lasting: Lasting): Promise<void> {
  const { earlyByMs, lateByMs } = context.capabilities;
  const earliest = lasting.ttlMs - (lasting.resolutionMs ?? 0) - earlyByMs - ROUNDING_MS;
  const sentAt = context.nowMs();
  await lasting.begin();
  const begunAt = context.nowMs();
  if (await lasting.gone()) return check(context.nowMs() - sentAt >= earliest, "it was gone at once");
  await context.waitMs(Math.max(0, lasting.ttlMs - earlyByMs - WATCH_FROM_MS));
  for (;;) {
    const askedAt = context.nowMs();
    const gone = await lasting.gone();
    const atMost = context.nowMs() - sentAt;
    if (gone) {
      check(
        atMost >= earliest,
        `a ${lasting.ttlMs} ms lock lasted at most ${atMost} ms: it expired too early`,
      );
      return;
    }
    const atLeast = askedAt - begunAt;
    const latest = lasting.ttlMs + lateByMs + context.toleranceMs + ROUNDING_MS;
    check(atLeast <= latest, `a ${lasting.ttlMs} ms lock lasted at least ${atLeast} ms: it expires too late`);
    await context.waitMs(atMost < earliest ? 1 : LATER_EVERY_MS);
  }
}
