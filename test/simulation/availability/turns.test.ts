/** Every host gets its turn, even a distant one beside a host that loops on the same lock. */
import { expect, test } from "vitest";
import type { Locker } from "../../../src/index.js";
import { fc } from "../../support/fast-check.js";
import { itHolds } from "./holds.js";
import { codeOf, World, type QuorumName } from "./world.js";

type Options = { readonly waitMs: number } | { readonly signal: AbortSignal };
type Use = (locker: Locker, options: Options, work: () => Promise<void>) => Promise<unknown>;

const lock: Use = (locker, ...rest) => locker.withLock("a", ...rest);
const keys: Use = (locker, ...rest) => locker.withLock(["a", "b"], ...rest);
const read: Use = (locker, ...rest) => locker.readWriteLock("a").withRead(...rest);
const write: Use = (locker, ...rest) => locker.readWriteLock("a").withWrite(...rest);

interface Contest {
  readonly looping: Use;
  readonly distant: Use;
  /** How many can hold the lock at once. Default: 1. */
  readonly holders?: number;
}

function semaphore(permits: number): Contest {
  const use: Use = (locker, ...rest) => locker.semaphore("a", { permits }).withPermit(...rest);
  return { looping: use, distant: use, holders: permits };
}

const CONTESTS: Readonly<Record<string, Contest>> = {
  "a lock": { looping: lock, distant: lock },
  "two keys": { looping: keys, distant: keys },
  "two keys beside one of them": { looping: lock, distant: keys },
  "one key beside two": { looping: keys, distant: lock },
  "one permit": semaphore(1),
  "three permits": semaphore(3),
  "ten permits": semaphore(10),
  "a reader beside writers": { looping: write, distant: read },
  "a writer beside readers": { looping: read, distant: write },
  "a writer beside writers": { looping: write, distant: write },
};

function scenarioOn(quorum: QuorumName, roundTripsMs: readonly number[]) {
  return fc.record({
    seed: fc.nat(),
    quorum: fc.constant(quorum),
    contest: fc.constantFrom(...Object.keys(CONTESTS)),
    roundTripMs: fc.constantFrom(...roundTripsMs),
    holdMs: fc.constantFrom(10, 30, 100, 300),
    /** The looping host's callers, beyond those that can hold the lock. */
    backlog: fc.nat(2),
    endedBy: fc.constantFrom("waitMs", "signal"),
  });
}
type Scenario = ReturnType<typeof scenarioOn> extends fc.Arbitrary<infer Generated> ? Generated : never;

const SHARE = 0.8;
const BATCH = 20;
/** One batch can fall short by chance, such as where 85% are served. More calls then show the true share. */
const MAX_CALLS = 400;

/** The round trips that a call waits for, on top of ten turns. */
function roundTripsOf({ quorum, contest, roundTripMs, holdMs }: Scenario): number {
  // A waiter also needs the vote of memcached, which has no queue, or of the spared etcd.
  if (quorum === "mixed") return 30;
  // These calls overlap, and a locker with few permits only queues for four at once.
  return contest === "ten permits" && roundTripMs > 4 * holdMs ? 20 : 10;
}

/** On the mixed quorum, a reader that is further away has no promise. */
function isPromised({ quorum, contest, roundTripMs }: Scenario): boolean {
  return quorum !== "mixed" || contest !== "a reader beside writers" || roundTripMs <= 20;
}

for (const quorum of ["three Redis", "five Redis", "PostgreSQL", "mixed"] as const) {
  itHolds(
    `${quorum}: a host that asks for a tenth of the turns gets four of five`,
    { scenario: scenarioOn(quorum, [1, 5, 20, 45, 70]).filter(isPromised), byDay: 3, atNight: 100 },
    (given) => {
      const waitMs = 10 * given.holdMs + roundTripsOf(given) * given.roundTripMs;
      return expectServed(given, { waitMs, minGapMs: 0 });
    },
  );
}

// The looping host only pauses once a second, until it has seen that another host wants the lock. It never
// sees a turn that fits into its pause.
itHolds(
  "without a wait queue, a near host that asks every two seconds gets four of five",
  { scenario: scenarioOn("MySQL", [1, 5]), byDay: 4, atNight: 100 },
  (given) => expectServed(given, { waitMs: 10 * given.holdMs + 2_000, minGapMs: 2_000 }),
);

async function expectServed(
  given: Scenario,
  { waitMs, minGapMs }: Record<"waitMs" | "minGapMs", number>,
): Promise<void> {
  const { roundTripMs, holdMs } = given;
  const { looping, distant, holders = 1 } = CONTESTS[given.contest] as Contest;
  const world = new World(given.quorum, given.seed);
  const { time } = world;
  const [near, far] = [await world.host(1), await world.host(roundTripMs)];
  const work = (): Promise<void> => time.sleep(holdMs * (0.5 + time.random()));

  let isOver = false;
  async function loop(): Promise<void> {
    while (!isOver) await looping(near.locker, { waitMs: 600_000 }, work);
  }
  const loops = Array.from({ length: holders + given.backlog }, loop);

  // The distant host's turn also lasts for the round trips of its grant and its release.
  const gapMs = Math.max(minGapMs, (10 * (holdMs + 2 * roundTripMs)) / holders);
  const outcomes: Promise<string>[] = [];
  async function shareAfterBatch(): Promise<number> {
    for (let i = 0; i < BATCH; i++) {
      // A host that is idle asks sooner than it must, which saves most of the simulation's time.
      const idle = Promise.all(outcomes).then(() => time.sleep(roundTripMs + 2 * holdMs * time.random()));
      await world.wait(Promise.race([time.sleep(gapMs * (0.5 + time.random())), idle]));
      const options = given.endedBy === "waitMs" ? { waitMs } : { signal: world.timeout(waitMs) };
      outcomes.push(distant(far.locker, options, work).then(() => "served", codeOf));
    }
    const served = (await world.wait(Promise.all(outcomes))).filter((each) => each === "served");
    return served.length / outcomes.length;
  }

  let share = await shareAfterBatch();
  while (share < SHARE && outcomes.length < MAX_CALLS) share = await shareAfterBatch();
  isOver = true;
  await world.wait(Promise.all(loops));
  expect(share).toBeGreaterThanOrEqual(SHARE);
}

test("a looping host's tries leave the vote of a server without a queue to a distant waiter", async () => {
  const [holdMs, roundTripMs] = [10, 45] as const;
  await expectServed(
    {
      seed: 0,
      quorum: "mixed",
      contest: "three permits",
      roundTripMs,
      holdMs,
      backlog: 0,
      endedBy: "waitMs",
    },
    { waitMs: 10 * (holdMs + roundTripMs), minGapMs: 0 },
  );
});
