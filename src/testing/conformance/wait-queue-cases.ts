/** Conformance: the wait queue of a key, which decides who is woken first. */
import type { BackendSession, Ticket } from "../../core/store/backend.js";
import { casesOf, casesWith, type ConformanceCase, type ConformanceContext } from "./case.js";
import { check, checkSame } from "./check.js";
import { ALICE, BOB, CAROL, stageOn, type Stage } from "./stage.js";

const DAVE = "da7e0000000000000000000000000004";

type Place = Pick<Ticket, "id" | "since">;
const FIRST: Place = { id: "1", since: 1n };
const SECOND: Place = { id: "2", since: 2n };

/** The longest time until a wake-up arrives, and the longest reservation. */
const MAX_WAKE_MS = 5_000;
/** A released key stays reserved for its first waiter for at least this long. */
const RESERVATION_MS = 100;
const POLL_INTERVAL_MS = 5;
const WAITS_MS = 60_000;
const SHORT_WAIT_MS = 20;

const queueCases = casesWith<QueueStage>(withQueue);

export const waitQueueCases: readonly ConformanceCase[] = [
  ...queueCases(["wakes"], {
    async "a released key is reserved for the waiter with the smallest ticket, which is woken"(on) {
      checkSame("the later waiter", await on.waits(BOB, SECOND), "held");
      checkSame("the earlier waiter", await on.waits(CAROL, FIRST), "held");
      const whileReserved = on.stage.within(RESERVATION_MS);
      await on.release(ALICE);
      checkSame("the wake-up", await on.woken(FIRST), 0);
      await whileReserved(async () => {
        checkSame("an acquire without a ticket", (await on.stage.acquire(DAVE)).kind, "held");
        checkSame("the later waiter", await on.waits(BOB, SECOND), "held");
      });
      checkSame("the earlier waiter", await on.waits(CAROL, FIRST), "granted");
    },
    async "the second waiter learns when it may retry, in case the first is gone"(on) {
      await on.waits(BOB, FIRST);
      await on.waits(CAROL, SECOND);
      await on.release(ALICE);
      const inMs = await on.woken(SECOND);
      check(inMs > 0 && inMs <= MAX_WAKE_MS, `its wake-up is for ${inMs} ms from now`);
      await on.stage.outlive(inMs);
      checkSame("the second waiter", await on.waits(CAROL, SECOND), "granted");
    },
    async "inspect, release and forced release do not treat a reservation as a lock"(on) {
      const { stage } = on;
      const { counter } = await stage.inspect();
      await on.waits(BOB, FIRST);
      await on.release(ALICE);
      await stage.shows({ owner: undefined, counter });
      checkSame("a release", await stage.release(ALICE), "not-owner");
      checkSame("a forced release", await stage.session.forceRelease(stage.key), false);
      checkSame("the waiter", await on.waits(BOB, FIRST), "granted");
    },
    async "a healing extend overrides a reservation"(on) {
      const { stage } = on;
      const { counter } = await stage.inspect();
      await on.waits(BOB, FIRST);
      await on.release(ALICE);
      checkSame("the extend", await stage.extend(DAVE, { token: counter, mayHeal: true }), "recreated");
      checkSame("the waiter", await on.waits(BOB, FIRST), "held");
    },
    async "a holder and a waiter that left are no longer in the wait queue"(on) {
      await on.waits(BOB, FIRST);
      await on.waits(CAROL, SECOND);
      await on.leave(SECOND);
      await on.release(ALICE);
      checkSame("the first waiter", await on.waits(BOB, FIRST), "granted");
      await on.release(BOB);
      await on.stage.grant(DAVE);
    },
    async "a waiter that leaves passes its reservation to the next one"(on) {
      await on.waits(BOB, FIRST);
      await on.waits(CAROL, SECOND);
      const whileReserved = on.stage.within(RESERVATION_MS);
      await on.release(ALICE);
      await on.woken(FIRST);
      await on.leave(FIRST);
      await whileReserved(async () =>
        checkSame("an acquire without a ticket", (await on.stage.acquire(DAVE)).kind, "held"),
      );
      checkSame("the next waiter", await on.waits(CAROL, SECOND), "granted");
    },
    async "a ticket sent with a release joins the queue before the next waiter is woken, if the release freed a lock"(
      on,
    ) {
      checkSame("the later waiter", await on.waits(BOB, SECOND), "held");
      checkSame("a release of nothing", await on.release(DAVE, { id: "0", since: 0n }), "not-owner");
      const whileReserved = on.stage.within(RESERVATION_MS);
      checkSame("the release", await on.release(ALICE, FIRST), "released");
      checkSame("the wake-up", await on.woken(FIRST), 0);
      await on.woken(SECOND);
      await whileReserved(async () => checkSame("the later waiter", await on.waits(BOB, SECOND), "held"));
      checkSame("the earlier waiter", await on.waits(CAROL, FIRST), "granted");
    },
    async "a forced release wakes the first waiter"({ waits, woken, forceRelease }) {
      await waits(BOB, FIRST);
      await forceRelease();
      checkSame("the wake-up", await woken(FIRST), 0);
      checkSame("the waiter", await waits(BOB, FIRST), "granted");
    },
    async "a waiter whose ticket has expired is skipped"({ stage, waits, woken, release }) {
      await waits(BOB, FIRST, SHORT_WAIT_MS);
      await waits(CAROL, SECOND);
      await stage.outlive(SHORT_WAIT_MS);
      await release(ALICE);
      await woken(SECOND);
      checkSame("the waiter behind it", await waits(CAROL, SECOND), "granted");
    },
  }),
  ...casesOf(["wakes"], {
    async "among tickets with the same time, the smaller id goes first, in any session"(context) {
      const [smaller, larger] = [FIRST, { ...SECOND, since: FIRST.since }];
      for (const isFirstHere of [true, false]) {
        await withQueue(context, async ({ other, release, ...here }) => {
          await here.waits(BOB, isFirstHere ? smaller : larger);
          await other.waits(CAROL, isFirstHere ? larger : smaller);
          await release(ALICE);
          checkSame("the wake-up of the smaller id", await (isFirstHere ? here : other).woken(smaller), 0);
        });
      }
    },
  }),
];

interface Waiters {
  /** Tries to acquire with a ticket; resolves to the kind of the reply. */
  waits(owner: string, ticket: Place, waitsMs?: number): Promise<string>;
  /** Waits for the wake-up of that ticket; resolves to the milliseconds after which it may try. */
  woken(ticket: Place): Promise<number>;
}

/** A key that Alice holds, and waiters for it. */
interface QueueStage extends Waiters {
  readonly stage: Stage;
  /** Waiters of another session, for the same key. */
  readonly other: Waiters;
  /** With a ticket, it acts as a failed attempt whose caller keeps waiting. */
  release(owner: string, ticket?: Place): Promise<string>;
  forceRelease(): Promise<unknown>;
  leave(ticket: Place): Promise<void>;
}

async function withQueue(context: ConformanceContext, run: (on: QueueStage) => Promise<void>): Promise<void> {
  const stage = await stageOn(context);
  const { session, key } = stage;
  const on: QueueStage = {
    stage,
    ...(await waitersOf(context, session, key)),
    other: await waitersOf(context, await context.open(), key),
    release: (owner, ticket) => session.release(key, owner, ticket && { ...ticket, waitsMs: WAITS_MS }),
    forceRelease: () => session.forceRelease(key),
    leave: async ({ id }) => session.leave?.(key, id),
  };
  await stage.grant(ALICE);
  await run(on);
}

async function waitersOf(
  context: ConformanceContext,
  session: BackendSession,
  key: string,
): Promise<Waiters> {
  const wakeUps = new Map<string, number>();
  check(
    session.watch !== undefined && session.leave !== undefined,
    "a backend that declares `wakes` needs `watch` and `leave`",
  );
  session.watch((ticket, inMs) => wakeUps.set(ticket, inMs));
  await untilListening(context, session, wakeUps);
  const ttlMs = context.deployment.maxValidityMs;
  return {
    async waits(owner, ticket, waitsMs = WAITS_MS) {
      const request = { key, owner, ttlMs, proposal: context.proposal() };
      return (await session.acquire({ ...request, ticket: { ...ticket, waitsMs } })).kind;
    },
    async woken({ id }) {
      for (const until = context.nowMs() + MAX_WAKE_MS; context.nowMs() < until;) {
        const inMs = wakeUps.get(id);
        if (inMs !== undefined) return inMs;
        await context.waitMs(POLL_INTERVAL_MS);
      }
      check(false, `the waiter with ticket ${id} was not woken within ${MAX_WAKE_MS} ms`);
    },
  };
}

/**
 * Wake-ups are lost until the session's subscription is open, so this first tries them out on separate keys.
 */
async function untilListening(
  context: ConformanceContext,
  session: BackendSession,
  wakeUps: ReadonlyMap<string, number>,
): Promise<void> {
  const ticket = { id: "999", since: 1n, waitsMs: WAITS_MS };
  for (const until = context.nowMs() + MAX_WAKE_MS; !wakeUps.has(ticket.id);) {
    check(context.nowMs() < until, `nobody is woken within ${MAX_WAKE_MS} ms`);
    const request = { key: context.freshKey(), ttlMs: context.deployment.maxValidityMs };
    await session.acquire({ ...request, owner: ALICE, proposal: context.proposal() });
    await session.acquire({ ...request, owner: BOB, proposal: context.proposal(), ticket });
    await session.release(request.key, ALICE);
    await context.waitMs(10 * POLL_INTERVAL_MS);
  }
}
