/** Conformance: exclusion on one backend, and duplicates of an acquire. */
import { check, checkSame } from "./check.js";
import type { ConformanceCase } from "./case.js";
import { ALICE, BOB, ownerOf, casesOnStage, stageWith } from "./stage.js";

const CONTENDERS = 64;
const SESSIONS = 4;
const TURNS = 4;
const MAX_TRIES = 200;

export const acquireCases: readonly ConformanceCase[] = casesOnStage([], {
  async "exactly one of 64 concurrent contenders is granted"(first, context) {
    const stages = [first];
    while (stages.length < SESSIONS) stages.push(stageWith(context, await context.open(), first.key));
    const replies = await Promise.all(
      Array.from({ length: CONTENDERS }, (_, i) => (stages[i % SESSIONS] ?? first).acquire(ownerOf(i))),
    );
    const winners = replies.flatMap((reply, i) => (reply.kind === "granted" ? [ownerOf(i)] : []));
    checkSame("the number of grants", winners.length, 1);
    const held = replies.filter((reply) => reply.kind === "held").length;
    checkSame("the number of contenders that found the key held", held, CONTENDERS - 1);
    await first.shows({ owner: winners[0] });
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
  async "a rejected acquire changes nothing"(stage, context) {
    await stage.grant(ALICE);
    const before = await stage.inspect();
    await context.waitMs(10);
    await stage.acquire(BOB, { ttlMs: stage.shortMs });
    const after = await stage.inspect();
    checkSame("the counter", after.counter, before.counter);
    checkSame("the owner", after.lock?.owner, ALICE);
    checkSame("the fence of the lock", after.lock?.fence, before.lock?.fence);
    const [was, is] = [before.lock?.remainingMs ?? 0, after.lock?.remainingMs ?? 0];
    check(is <= was, `a rejected acquire must not lengthen the lock: ${was} ms were left, now ${is} ms`);
    check(
      is > was - stage.longMs / 2,
      `a rejected acquire must not shorten the lock from ${was} ms to ${is} ms`,
    );
  },
  async "closing a session keeps its locks and does not disturb other sessions"(stage, context) {
    await stage.grant(ALICE);
    await stage.session.close();
    const other = stageWith(context, await context.open(), stage.key);
    checkSame("the reply in another session", (await other.acquire(BOB)).kind, "held");
    await stageWith(context, other.session).grant(BOB);
  },
  async "duplicates of an acquire get the same fence and leave the counter alone, even after a raise"(stage) {
    const fence = await stage.grant(ALICE);
    await stage.raise({ owner: ALICE, fence, token: fence + 7n });
    const fences = await Promise.all(Array.from({ length: 16 }, () => stage.grant(ALICE)));
    checkSame("the fences of duplicates", [...new Set(fences)], [fence]);
    await stage.shows({ fence, counter: fence + 7n });
  },
  async "a duplicate acquire does not lengthen the lock"(stage) {
    await stage.grant(ALICE, { ttlMs: stage.shortMs });
    await stage.acquire(ALICE, { ttlMs: stage.longMs });
    await stage.outlive(stage.shortMs);
    await stage.shows({ owner: undefined });
    await stage.grant(BOB);
  },
  async "a duplicate acquire does not shorten the lock"(stage) {
    const fence = await stage.grant(ALICE, { ttlMs: stage.shortMs });
    await stage.extend(ALICE, { token: fence });
    await stage.acquire(ALICE, { ttlMs: stage.shortMs });
    await stage.outlive(stage.shortMs);
    await stage.shows({ owner: ALICE });
  },
});
