/** Every kind of lock keeps to its call's one deadline (`locker/wait/wait.ts`). */
import { describe, expect, test } from "vitest";
import type { Locker, QuorumLockError } from "../../../../src/index.js";
import { SLOTS } from "../../../../src/core/recipes/read-write/read-write.js";
import { MAX_GRACE_MS, MIN_GRACE_MS, TRY_MS } from "../../../../src/core/tuning/constants.js";
import { createStage, startedClient, type Client, type Stage } from "../locker/stage.js";

interface Kind {
  /** Calls `job` once it has its lock. */
  readonly call: (locker: Locker, options: { readonly waitMs: number }, job: () => void) => Promise<unknown>;
  /** With these keys held elsewhere, the call can just get its lock. */
  readonly crowd?: readonly string[];
  /** With this one too, it can't. */
  readonly last: string;
}

const numbered = (prefix: string, count: number): readonly string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i + 1}`);
const read: Kind["call"] = (locker, options, job) => locker.readWriteLock("k").withRead(options, job);
const write: Kind["call"] = (locker, options, job) => locker.readWriteLock("k").withWrite(options, job);
const twoKeys: Kind["call"] = (locker, options, job) => locker.withLock(["a", "b"], options, job);
const permitOf =
  (permits: number): Kind["call"] =>
  (locker, options, job) =>
    locker.semaphore("k", { permits }).withPermit(options, job);

const KINDS: Readonly<Record<string, Kind>> = {
  "one key": { call: (locker, options, job) => locker.withLock("k", options, job), last: "k" },
  "two keys, of which the first is busy": { call: twoKeys, last: "a" },
  "two keys, of which the second is busy": { call: twoKeys, last: "b" },
  "a reentrant call": {
    call: (locker, options, job) => locker.withLock(["a", "b"], { ...options, reentrant: true }, job),
    last: "b",
  },
  "the only permit": { call: permitOf(1), last: "k#permit-1" },
  "the last of 20 permits": { call: permitOf(20), crowd: numbered("k#permit-", 19), last: "k#permit-20" },
  "a reader of the last slot": { call: read, crowd: numbered("k#slot-", SLOTS - 1), last: `k#slot-${SLOTS}` },
  "a writer behind a plain holder": { call: write, last: "k" },
  "a writer behind a reader": { call: write, last: "k#slot-7" },
  "a writer behind the gate": { call: write, last: "k#slot-gate" },
};

const OUTAGES = { hang: "hang", "are down": "kill" } as const;
const SETTINGS = { ttlMs: 30_000 };
/** A call that finds its servers silent only after its time is up has to notice that first. */
const SILENT_MS = 2 * MIN_GRACE_MS;
const SLACK_MS = 15;

interface World extends Client {
  readonly stage: Stage;
}

async function world({ crowd = [], last }: Kind, key: "free" | "held", roundTripMs: number): Promise<World> {
  const stage = createStage();
  const [others, client] = [await startedClient(stage, SETTINGS), await startedClient(stage, SETTINGS)];
  await stage.wait(others.locker.acquire(key === "held" ? [...crowd, last] : crowd, { keepAlive: false }));
  moveAway(client, roundTripMs);
  // The locker learns how far away its servers are.
  for (let i = 0; i < 10; i++) await stage.wait(client.locker.withLock("warm-up", () => undefined));
  await stage.time.advance(roundTripMs);
  return { stage, ...client };
}

function moveAway({ links }: Client, roundTripMs: number): void {
  const oneWayMs = [roundTripMs / 2, roundTripMs / 2] as const;
  for (const link of links) link.setDelay({ toMs: oneWayMs, backMs: oneWayMs });
}

/** "ran" or the error's code, and the time until then. */
function outcomeOf({ stage, locker }: World, { call }: Kind, waitMs: number) {
  const startedMs = stage.time.trueMs();
  return new Promise<{ readonly code: string; readonly tookMs: number }>((resolve) => {
    const end = (code: string): void => resolve({ code, tookMs: stage.time.trueMs() - startedMs });
    call(locker, { waitMs }, () => end("ran")).catch(({ code }: QuorumLockError) => end(code));
  });
}

/** Calls that arrive together share some of their steps. */
function threeCalls(world: World, kind: Kind, waitsMs: readonly [number, number, number]) {
  return world.stage.wait(Promise.all(waitsMs.map((waitMs) => outcomeOf(world, kind, waitMs))));
}

describe.each(Object.entries(KINDS))("%s", (_, kind) => {
  describe.each(Object.entries(OUTAGES))("while the servers %s", (_how, outage) => {
    test("each call fails just after its own wait, and a try after five seconds at most", async () => {
      for (const waitsMs of [
        [0, 1, 700],
        [1, 700, 0],
      ] as const) {
        const here = await world(kind, "free", 2);
        for (const link of here.links) link[outage]();
        for (const [i, { code, tookMs }] of (await threeCalls(here, kind, waitsMs)).entries()) {
          const waitMs = waitsMs[i] as number;
          expect(code).toBe("NO_QUORUM");
          expect(tookMs).toBeGreaterThanOrEqual(outage === "hang" ? waitMs || TRY_MS : waitMs);
          expect(tookMs).toBeLessThan((waitMs || TRY_MS) + MIN_GRACE_MS + SLACK_MS);
        }
      }
    });

    test.each(["free", "held"] as const)("it ends in time whenever that begins, if it is %s", async (key) => {
      for (const atMs of key === "free" ? [2, 4, 6] : [2, 4, 6, 100, 299, 302, 304]) {
        const here = await world(kind, key, 2);
        void here.stage.time.sleep(atMs).then(() => here.links.forEach((link) => link[outage]()));
        const { tookMs } = await here.stage.wait(outcomeOf(here, kind, 300));
        expect(tookMs, `from ${atMs} ms`).toBeLessThan(300 + SILENT_MS + SLACK_MS);
      }
    });
  });

  test.each([150, 400])("is refused within a second of its wait, %i ms away", async (roundTripMs) => {
    for (const waitMs of [1, 500, 2_000]) {
      const here = await world(kind, "held", roundTripMs);
      const { code, tookMs } = await here.stage.wait(outcomeOf(here, kind, waitMs));
      expect(code, `a wait of ${waitMs} ms`).toBe("LOCK_HELD");
      expect(tookMs, `a wait of ${waitMs} ms`).toBeLessThan(waitMs + MAX_GRACE_MS + MIN_GRACE_MS + SLACK_MS);
    }
  });

  test.each([2, 150])("is never refused beside a free lock, %i ms away", async (roundTripMs) => {
    for (const waitMs of [0, 1, 10, 50]) {
      const here = await world(kind, "free", roundTripMs);
      expect((await here.stage.wait(outcomeOf(here, kind, waitMs))).code, `${waitMs} ms`).toBe("ran");
    }
  });

  test("doesn't count the locker's first contact against its wait", async () => {
    const stage = createStage();
    const client = stage.client(SETTINGS);
    for (const link of client.links) link.hang();
    void stage.time.sleep(600).then(() => client.links.forEach((link) => link.resume()));
    const here = { stage, ...client };
    expect((await stage.wait(outcomeOf(here, kind, 1))).code).toBe("ran");
  });
});

describe("a reader beside an earlier one of its process", () => {
  const kind = { call: read, last: "unused" };

  async function reading(roundTripMs: number): Promise<World> {
    const here = await world(kind, "free", roundTripMs);
    here.locker
      .readWriteLock("k")
      .withRead(() => here.stage.time.sleep(20_000))
      .catch(() => undefined);
    await here.stage.time.advance(1_000);
    return here;
  }

  test.each([1, 700])("fails just after a wait of %i ms if the servers hang", async (waitMs) => {
    const here = await reading(2);
    for (const link of here.links) link.hang();
    const { code, tookMs } = await here.stage.wait(outcomeOf(here, kind, waitMs));
    expect(code).toBe("NO_QUORUM");
    expect(tookMs).toBeLessThan(waitMs + MIN_GRACE_MS + SLACK_MS);
  });

  test("gets in with a short wait, 150 ms away", async () => {
    const outcomes = await threeCalls(await reading(150), kind, [1, 10, 50]);
    expect(outcomes.map(({ code }) => code)).toEqual(["ran", "ran", "ran"]);
  });
});

test("a writer that borrows its plain lock has one wait for its turn and its slots", async () => {
  const { stage, locker } = await world({ call: write, last: "k#slot-7" }, "held", 2);
  const lending = locker.withLock("k", { reentrant: true }, () =>
    Promise.all([
      locker.withLock("k", { reentrant: true }, () => stage.time.sleep(400)),
      locker.readWriteLock("k").withWrite({ reentrant: true, waitMs: 500 }, () => undefined),
    ]),
  );
  expect(await stage.lasting(lending)).toBeLessThan(500 + SLACK_MS);
  expect(await stage.error(lending)).toMatchObject({ code: "LOCK_HELD" });
});

test("a long lock that has been won keeps five seconds to get its full TTL", async () => {
  const { stage, locker, links } = await world({ call: write, last: "unused" }, "free", 2);
  void stage.time.sleep(2.5).then(() => links.forEach((link) => link.hang()));
  void stage.time.sleep(4_000).then(() => links.forEach((link) => link.resume()));
  const acquiring = locker.acquire("k", { ttlMs: 3_600_000, keepAlive: false, waitMs: 10 });
  expect(await stage.lasting(acquiring)).toBeGreaterThan(3_999);
  expect(await acquiring).toMatchObject({ key: "k" });
});
