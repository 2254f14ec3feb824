/** If several calls that don't wait split the votes, one of them still wins. */
import { expect, test } from "vitest";
import type { FaultyBackend } from "../../../../../src/testing/index.js";
import { startedClient, startedStage, type Client, type Stage } from "../stage.js";
import { tryWithDetails } from "../../../../support/try-with-details.js";

test("a vote that stays split is reported as contention, not as a held lock", async () => {
  const { stage, locker } = await startedStage();
  // A dead process has one vote; another backend cannot be reached.
  await stage.session(0).acquire({ key: "job", owner: "dead", ttlMs: 60_000, proposal: 1n });
  const client = await startedClient(stage);
  client.links[1]?.kill();
  const refusal = await stage.wait(tryWithDetails(client.locker, "job"));
  expect(refusal).toMatchObject({ acquired: false, reason: "contended", error: { code: "LOCK_HELD" } });
  if (!refusal.acquired) expect(refusal.error.message).toContain('lock "job" is contended');
  expect((await stage.wait(tryWithDetails(locker, "job"))).acquired).toBe(true);
});

test("a lock on a bare quorum is reported as held, although the call gets the last vote", async () => {
  const { stage, locker } = await startedStage();
  for (const index of [0, 1])
    await stage.session(index).acquire({ key: "job", owner: "holder", ttlMs: 60_000, proposal: 1n });
  const refusal = await stage.wait(tryWithDetails(locker, "job"));
  expect(refusal).toMatchObject({ reason: "held", error: { splitVote: false } });
});

interface RoundTrips {
  readonly nearMs: number;
  readonly farMs: number;
}

const LAN: RoundTrips = { nearMs: 2, farMs: 8 };

/** The delays vary a little, so requests can overtake each other. */
function setRoundTrip(link: FaultyBackend | undefined, ms: number): void {
  const oneWayMs = [ms / 2, 0.525 * ms + 0.5] as const;
  link?.setDelay({ toMs: oneWayMs, backMs: oneWayMs });
}

/** New processes. Half of them are nearer to A, and the others to B, so they split those two votes. */
function createRivals(stage: Stage, count: number, { nearMs, farMs }: RoundTrips): readonly Client[] {
  return Array.from({ length: count }, (_, i) => {
    const client = stage.client({ ttlMs: 30_000 });
    setRoundTrip(client.links[i % 2], nearMs);
    setRoundTrip(client.links[1 - (i % 2)], farMs);
    return client;
  });
}

/** Lets C hang, and has all rivals call at the same moment. */
async function hasWinner(
  stage: Stage,
  rivals: readonly Client[],
  call: (rival: Client) => Promise<unknown>,
): Promise<boolean> {
  for (const { links } of rivals) links[2]?.hang();
  const results = await stage.wait(Promise.allSettled(rivals.map(call)));
  return results.some(({ status }) => status === "fulfilled");
}

async function failingSeeds(isRight: (stage: Stage) => Promise<boolean>): Promise<readonly number[]> {
  const seeds = [];
  for (let seed = 1; seed <= 12; seed++) {
    const { stage } = await startedStage({ seed });
    if (!(await isRight(stage))) seeds.push(seed);
  }
  return seeds;
}

// This is how cron starts `quorum-lock run`: new processes, which don't know yet how fast each backend
// replies.
test.each(
  [1_000, 30_000].flatMap((ttlMs) =>
    [0, 300, 1_500].flatMap((waitMs) => [2, 5].map((callers) => ({ ttlMs, waitMs, callers }))),
  ),
)(
  "one of $callers new processes wins a split vote while a backend hangs (ttlMs $ttlMs, waitMs $waitMs)",
  async ({ callers, ...options }) => {
    const seeds = await failingSeeds((stage) =>
      hasWinner(stage, createRivals(stage, callers, LAN), ({ locker }) =>
        locker.acquire("job", { ...options, keepAlive: false }),
      ),
    );
    expect(seeds).toEqual([]);
  },
);

test.each([
  { ttlMs: 30_000, nearMs: 50, farMs: 400 },
  { ttlMs: 1_000, nearMs: 20, farMs: 100 },
])(
  "one caller wins a split vote even if there is only time for one retry (ttlMs $ttlMs, round trip $farMs ms)",
  async ({ ttlMs, ...roundTrips }) => {
    const seeds = await failingSeeds((stage) =>
      hasWinner(stage, createRivals(stage, 2, roundTrips), ({ locker }) =>
        locker.acquire("job", { ttlMs, keepAlive: false, waitMs: 0 }),
      ),
    );
    expect(seeds).toEqual([]);
  },
);

test("one caller wins a split vote if the hung backend has been very slow before", async () => {
  const seeds = await failingSeeds(async (stage) => {
    const rivals = createRivals(stage, 2, LAN);
    await hasWinner(stage, rivals, ({ locker }) => locker.withLock("earlier", () => undefined));
    await stage.time.advance(2_500);
    for (const { links } of rivals) links[2]?.resume();
    await stage.time.advance(60_000);

    return hasWinner(stage, rivals, ({ locker }) => locker.acquire("job", { waitMs: 0 }));
  });
  expect(seeds).toEqual([]);
});

test.each([0, 5, 300])("one caller wins a split vote on several keys (waitMs %i)", async (waitMs) => {
  const seeds = await failingSeeds((stage) =>
    hasWinner(stage, createRivals(stage, 2, LAN), ({ locker }) =>
      locker.acquire(["a", "b", "c"], { waitMs }),
    ),
  );
  expect(seeds).toEqual([]);
});

test("a backend that was down earlier still gets time for a slow new connection", async () => {
  const { stage } = await startedStage();
  await stage.session(0).acquire({ key: "job", owner: "dead", ttlMs: 60_000, proposal: 1n });
  const { locker, links } = stage.client({ ttlMs: 30_000 });
  links[2]?.kill();
  await stage.wait(locker.withLock("earlier", () => undefined));

  links[2]?.revive();
  setRoundTrip(links[2], 300);
  expect((await stage.wait(tryWithDetails(locker, "job"))).acquired).toBe(true);
});
