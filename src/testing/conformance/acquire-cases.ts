/** Conformance: exclusion on one backend, and duplicates of an acquire. */
import { check, checkSame } from "./check.js";
import { RACES, type ConformanceCase, type ConformanceContext } from "./case.js";
import { tellsTimeLeft } from "./expiry-cases.js";
import { ALICE, answer, BOB, ownerOf, casesOnStage, stageWith, type Stage } from "./stage.js";

const CONTENDERS = 64;
const SESSIONS = 4;
const TURNS = 4;
const MAX_TRIES = 200;
/**
 * Writes of one key take turns, and on a slow host a session may refuse to send the last ones. Those queue
 * again.
 */
const NOT_SENT = ["BACKEND_UNRESPONSIVE", "BACKEND_NOT_SENT"];

export const acquireCases: readonly ConformanceCase[] = casesOnStage([], {
  async "exactly one of 64 concurrent contenders is granted"(first, context) {
    const stages = [first];
    while (stages.length < SESSIONS) stages.push(stageWith(context, await context.open(), first.key));
    await race(
      context,
      Array.from({ length: CONTENDERS }, (_, i) => stages[i % SESSIONS] ?? first),
    );
  },
  async "each of many races has exactly one winner, for a new key and for a released one"(first, context) {
    const sessions = [first.session, first.session, await context.open(), await context.open()];
    for (let i = 0; i < RACES; i++) {
      const key = context.freshKey();
      const contenders = sessions.map((session) => stageWith(context, session, key));
      await first.session.release(key, await race(context, contenders));
      await race(context, contenders);
    }
  },
  async "contenders that take turns get strictly increasing fences"(stage, context) {
    const proposal = context.proposal();
    const fences: bigint[] = [];
    const contend = async (owner: string): Promise<void> => {
      for (let [turns, tries] = [0, 0]; turns < TURNS && tries < MAX_TRIES; tries++) {
        const reply = await stage.acquire(owner, { proposal });
        if (reply.kind !== "granted") continue;
        turns++;
        fences.push(reply.fence);
        await stage.release(owner);
      }
    };
    await Promise.all(Array.from({ length: 8 }, (_, i) => contend(ownerOf(i))));
    check(fences.length > 0, "nobody was granted a free lock");
    const sorted = [...fences].sort((a, b) => (a < b ? -1 : 1));
    checkSame("the number of different fences", new Set(fences).size, fences.length);
    checkSame("the order of the fences", fences, sorted);
  },
  async "a rejected acquire changes nothing about the lock, even if it joins the wait queue"(stage, context) {
    // Two readings of a coarse clock can't be compared with each other, so this counts from the grant.
    await tellsTimeLeft(context, {
      ttlMs: stage.longMs,
      lessByMs: context.capabilities.lateByMs,
      begin: () => stage.grant(ALICE),
      left: async () => {
        const before = await stage.inspect();
        for (const ticket of [undefined, { id: "1", since: 1n, waitsMs: 2 * stage.longMs }]) {
          for (const ttlMs of [2 * stage.longMs, stage.shortMs])
            checkSame("the reply", (await stage.acquire(BOB, { ttlMs, ticket })).kind, "held");
        }
        await stage.shows({ owner: ALICE, fence: before.lock?.fence, counter: before.counter });
        return (await stage.inspect()).lock?.remainingMs ?? Number.NaN;
      },
    });
  },
  async "closing a session keeps its locks and does not disturb other sessions"(stage, context) {
    await stage.grant(ALICE);
    await stage.session.close();
    const other = stageWith(context, await context.open(), stage.key);
    checkSame("the reply in another session", (await other.acquire(BOB)).kind, "held");
    await stageWith(context, other.session).grant(BOB);
  },
  async "duplicates of an acquire get the same fence and leave the counter alone, even after a raise"(
    stage,
    context,
  ) {
    const fence = await stage.grant(ALICE);
    await stage.raise({ owner: ALICE, fence, token: fence + 7n });
    const fences = await Promise.all(
      Array.from({ length: 16 }, () => answer(context, () => stage.grant(ALICE), NOT_SENT)),
    );
    checkSame("the fences of duplicates", [...new Set(fences)], [fence]);
    await stage.shows({ fence, counter: fence + 7n });
  },
  async "a duplicate acquire does not lengthen the lock"(stage) {
    const inTime = stage.within(stage.shortMs);
    const fence = await stage.grant(ALICE, { ttlMs: stage.shortMs });
    await inTime(async () => checkSame("the fence of the duplicate", await stage.grant(ALICE), fence));
    await stage.outlive(stage.shortMs);
    await stage.shows({ owner: undefined });
    await stage.grant(BOB);
  },
  async "a duplicate acquire does not shorten the lock"(stage) {
    const inTime = stage.within(stage.shortMs);
    const fence = await stage.grant(ALICE, { ttlMs: stage.shortMs });
    await inTime(async () => checkSame("the reply", await stage.extend(ALICE, { token: fence }), "extended"));
    await stage.acquire(ALICE, { ttlMs: stage.shortMs });
    await stage.outlive(stage.shortMs);
    await stage.shows({ owner: ALICE });
  },
});

/** All contenders ask for their key at once. Resolves to the owner that has won. */
async function race(context: ConformanceContext, contenders: readonly Stage[]): Promise<string> {
  const replies = await Promise.all(
    contenders.map((stage, i) => answer(context, () => stage.acquire(ownerOf(i)), NOT_SENT)),
  );
  const kinds = replies.map(({ kind }) => kind);
  checkSame("the number of grants", kinds.filter((kind) => kind === "granted").length, 1);
  const held = kinds.filter((kind) => kind === "held").length;
  checkSame("the number of contenders that found the key held", held, contenders.length - 1);

  const winner = ownerOf(kinds.indexOf("granted"));
  await contenders[0]?.shows({ owner: winner });
  return winner;
}
