import { describe, expect, test } from "vitest";
import { closedFault } from "../../../../../src/core/store/backend-errors.js";
import type { Backend, Locker } from "../../../../../src/index.js";
import { startedClient, startedStage, wipe, type ClientOptions, type Stage } from "../../locker/stage.js";

const DEFAULTS = { ttlMs: 10_000, maxValidityMs: 30_000, fanOut: "auto" } as const;
const HOUR_MS = 3_600_000;
const noWork = (): void => undefined;

async function setUp(options: ClientOptions = {}) {
  const { stage, ...holder } = await startedStage({ ...DEFAULTS, ...options });
  const rival = (await startedClient(stage, DEFAULTS)).locker;
  const startedMs = stage.time.trueMs();

  /** Whether the rival is turned away this long after the start. */
  async function isHeldAt(atMs: number, key = "k"): Promise<boolean> {
    await stage.time.advance(startedMs + atMs - stage.time.trueMs());
    return (await stage.wait(rival.tryWithLock(key, noWork))) === undefined;
  }
  return { ...holder, stage, rival, isHeldAt };
}

/** As a store does that has connections. */
function refuseOnceClosed(backend: Backend): void {
  const { open, name } = backend;
  const openClosable: Backend["open"] = (deployment) => {
    const store = open(deployment);
    let isClosed = false;
    return {
      ...store,
      fast: undefined,
      write: (...args) => (isClosed ? Promise.reject(closedFault(name)) : store.write(...args)),
      close: async () => void (isClosed = true),
    };
  };
  Object.assign(backend, { open: openClosable });
}

describe.each([
  ["shorter than the TTL", 2_000],
  ["longer than the TTL", 25_000],
  ["longer than maxValidityMs", 300_000],
])("a minimum hold that is %s", (_, minHoldMs) => {
  const ENDINGS: Record<string, (locker: Locker, sleep: (ms: number) => Promise<void>) => Promise<unknown>> =
    {
      "returns at once": (locker) => locker.tryWithLock("k", { minHoldMs }, noWork),
      "returns just before the end": (locker, sleep) =>
        locker.tryWithLock("k", { minHoldMs }, () => sleep(minHoldMs - 500)),
      throws: (locker) => locker.tryWithLock("k", { minHoldMs }, () => expect.fail("failed")).catch(noWork),
      "releases its lease": (locker) => locker.tryWithLock("k", { minHoldMs }, (lease) => lease.release()),
      "names its key twice": (locker) => locker.tryWithLock(["k", "k"], { minHoldMs }, noWork),
    };

  test.each(Object.entries(ENDINGS))("ends on time if the callback %s", async (_how, call) => {
    const { stage, locker, events, isHeldAt } = await setUp();
    expect(await stage.lasting(call(locker, stage.time.sleep))).toBeLessThan(minHoldMs);
    await stage.wait(locker.close());
    expect([await isHeldAt(minHoldMs - 100), await isHeldAt(minHoldMs + 100)]).toEqual([true, false]);
    expect(events("warning")).toEqual([]);
  });

  test("holds if the process dies as the callback starts", async () => {
    const { stage, locker, process, isHeldAt } = await setUp();
    await stage.wait(
      new Promise((started) => void locker.tryWithLock("k", { minHoldMs }, () => new Promise(started))),
    );
    process.crash();
    const endsMs = Math.max(minHoldMs, DEFAULTS.ttlMs);
    expect([await isHeldAt(minHoldMs - 100), await isHeldAt(endsMs + 100)]).toEqual([true, false]);
  });

  test("doesn't limit a longer callback, whose lock is released at once", async () => {
    const { stage, locker, isHeldAt } = await setUp();
    const running = locker.tryWithLock("k", { minHoldMs }, () => stage.time.sleep(minHoldMs + 60_000));
    expect(await isHeldAt(minHoldMs + 59_000)).toBe(true);
    await stage.wait(running);
    expect(await stage.owners("k")).toEqual([undefined, undefined, undefined]);
  });

  test("lets a waiter in when it ends", async () => {
    const { stage, locker, rival } = await setUp();
    await stage.wait(locker.tryWithLock("k", { minHoldMs }, noWork));
    const waitedMs = await stage.lasting(rival.acquire("k", { waitMs: 2 * minHoldMs }));
    expect(waitedMs).toBeGreaterThan(minHoldMs - 100);
    expect(waitedMs).toBeLessThan(minHoldMs + 1_000);
  });
});

test("a server that restarts during the callback gets the whole hold back", async () => {
  const { stage, locker, process, isHeldAt } = await setUp();
  void locker.tryWithLock("k", { minHoldMs: 600_000 }, () => new Promise(noWork));
  for (const backend of stage.memoryBackends) {
    await stage.time.advance(60_000);
    backend.restart("lost");
  }
  await stage.time.advance(60_000);
  process.crash();
  expect([await isHeldAt(599_000), await isHeldAt(601_000)]).toEqual([true, false]);
});

test("a long hold also reaches a server that was away at the start, and so survives a restart", async () => {
  const { stage, locker, links, isHeldAt } = await setUp();
  links[2]?.kill();
  await stage.wait(locker.tryWithLock("k", { minHoldMs: 600_000 }, () => links[2]?.revive()));
  await stage.wait(locker.close());
  stage.memoryBackends[0]?.restart("lost");
  expect([await isHeldAt(1_000), await isHeldAt(599_000)]).toEqual([true, true]);
});

test("a long hold is on every server before the callback starts", async () => {
  const { stage, locker, links } = await setUp();
  links[2]?.setDelay({ toMs: [50, 50], backMs: [50, 50] });
  const ran = await stage.wait(locker.tryWithLock("k", { minHoldMs: 600_000 }, () => stage.owners("k")));
  expect(ran?.result.filter(Boolean)).toHaveLength(3);
});

test("a long hold around a brief job takes three round trips, and a request to each server in each", async () => {
  const { stage, locker, links } = await setUp();
  for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
  const before = links.map(({ calls }) => ({ ...calls }));
  const sent = (kind: "acquire" | "extend"): number[] =>
    links.map(({ calls }, i) => calls[kind] - (before[i]?.[kind] as number));
  expect(await stage.lasting(locker.tryWithLock("k", { minHoldMs: 60_000 }, noWork))).toBe(30);
  await stage.time.advance(1_000);
  expect([sent("acquire"), sent("extend")]).toEqual([
    [1, 1, 1],
    [1, 1, 1],
  ]);
});

test("a long hold returns to a server that has lost it unnoticed since the last renewal", async () => {
  const { stage, locker } = await setUp();
  const job = async (): Promise<void> => {
    await stage.time.sleep(1_100);
    stage.memoryBackends[0]?.restart("lost");
  };
  await stage.wait(locker.tryWithLock("k", { minHoldMs: 600_000 }, job));
  expect((await stage.owners("k")).filter(Boolean)).toHaveLength(3);
});

test("a release that is repeated after a fault still keeps the hold", async () => {
  const { stage, locker, links, isHeldAt } = await setUp();
  await stage.wait(locker.tryWithLock("k", { minHoldMs: 8_000 }, () => links.forEach((link) => link.kill())));
  for (const link of links) link.revive();
  expect([await isHeldAt(7_900), await isHeldAt(8_100)]).toEqual([true, false]);
});

test("a holder whose lock was taken over doesn't shorten its successor's", async () => {
  const { stage, locker, rival, isHeldAt } = await setUp();
  await stage.wait(
    locker.tryWithLock("k", { minHoldMs: 1_000 }, async () => {
      await rival.admin.forceRelease("k");
      await rival.acquire("k", { ttlMs: 20_000, keepAlive: false });
    }),
  );
  expect(await isHeldAt(19_000)).toBe(true);
});

test.each(["tryWithLock", "withLock"])("%s refuses a hold on several keys", async (method) => {
  const { stage, locker, isHeldAt } = await setUp();
  const error = await stage.error(
    method === "withLock"
      ? locker.withLock(["k", "l"], { minHoldMs: 300_000, waitMs: 0 }, noWork)
      : locker.tryWithLock(["k", "l"], { minHoldMs: 300_000 }, noWork),
  );
  expect(error).toMatchObject({ code: "INVALID_OPTION", option: "minHoldMs" });
  expect(error.message).toMatch(/got 2 keys.* tryWithLock\(job, { minHoldMs }, .*withLock\(others/);
  expect(await isHeldAt(1_000)).toBe(false);
});

test.each([
  [10_000, "ran"],
  [100_000, "LOCK_HELD"],
])("a job isn't skipped if another has a key inside its hold for %i ms: %s", async (otherMs, expected) => {
  const { stage, locker, rival } = await setUp();
  void rival.withLock("orders", () => stage.time.sleep(otherMs));
  await stage.time.advance(100);
  const job = locker.tryWithLock("k", { minHoldMs: 300_000 }, () =>
    locker.withLock("orders", { waitMs: 60_000 }, () => "ran"),
  );
  const ended = job.then(
    (tried) => tried?.result,
    ({ code }: { readonly code: string }) => code,
  );
  expect(await stage.wait(ended)).toBe(expected);
});

test("a call that is aborted before its callback starts leaves no hold", async () => {
  const { stage, locker, links, isHeldAt } = await setUp();
  links[2]?.setDelay({ toMs: [300, 300], backMs: [300, 300] });
  const controller = new AbortController();
  const options = { minHoldMs: 600_000, signal: controller.signal };
  const call = locker.tryWithLock("k", options, () => expect.fail("it ran"));
  await stage.time.advance(200);
  expect((await stage.owners("k")).filter(Boolean)).toHaveLength(2);

  controller.abort();
  expect(await stage.error(call)).toMatchObject({ code: "ABORTED" });
  expect(await isHeldAt(5_000)).toBe(false);
});

test.for([2_000, 600_000])(
  "close gives back a hold of %i ms whose callback hasn't started",
  async (minHoldMs) => {
    let cutShort = 0;
    for (let closeAtMs = 5; closeAtMs < 400; closeAtMs += 10) {
      const { stage, rival } = await setUp();
      for (const backend of stage.memoryBackends) refuseOnceClosed(backend);
      const { locker, links } = await startedClient(stage, DEFAULTS);
      for (const [i, ms] of [20, 20, 150].entries()) links[i]?.setDelay({ toMs: [ms, ms], backMs: [ms, ms] });
      let hasStarted = false;
      locker.tryWithLock("k", { minHoldMs }, () => (hasStarted = true)).catch(noWork);
      await stage.time.advance(closeAtMs);

      await stage.wait(locker.close());
      // The process exits.
      for (const link of links) link.kill();
      const isHeld = (await stage.wait(rival.tryWithLock("k", noWork))) === undefined;
      expect(isHeld, `closed after ${closeAtMs} ms`).toBe(hasStarted);
      if (!hasStarted) cutShort++;
    }
    expect(cutShort).toBeGreaterThan(3);
  },
);

test("close waits for a release that is behind an extension", async () => {
  const { stage } = await setUp();
  for (const backend of stage.memoryBackends) refuseOnceClosed(backend);
  const { locker, links } = await startedClient(stage, DEFAULTS);
  const lease = await stage.wait(locker.acquire("k"));
  links[1]?.setDelay({ toMs: [50, 50], backMs: [50, 50] });
  links[2]?.kill();

  lease.extend().catch(noWork);
  await stage.time.advance(10);
  void lease.release();
  await stage.wait(locker.close());
  expect((await stage.owners("k")).slice(0, 2)).toEqual([undefined, undefined]);
});

test("close gives the hold back in whichever microtask before the callback it is called", async () => {
  for (let hops = 0; hops < 40; hops++) {
    const { stage, locker, isHeldAt } = await setUp();
    let [hasStarted, closing] = [false, Promise.resolve<unknown>(undefined)];
    locker.on("acquired", () => {
      for (let i = 0; i < hops; i++) closing = closing.then(noWork);
      closing = closing.then(() => locker.close());
    });
    await stage.wait(locker.tryWithLock("k", { minHoldMs: 2_000 }, () => (hasStarted = true)).catch(noWork));
    await stage.wait(closing);
    expect(await isHeldAt(1_000), `closed after ${hops} microtasks`).toBe(hasStarted);
  }
});

test("a call whose lease expires before its callback starts leaves no hold", async () => {
  const { stage, locker, links, process, isHeldAt } = await setUp();
  links[2]?.setDelay({ toMs: [300, 300], backMs: [300, 300] });
  const call = locker.tryWithLock("k", { minHoldMs: 600_000 }, () => expect.fail("it ran"));
  await stage.time.advance(200);
  process.stall(40_000);
  expect(await stage.error(call)).toMatchObject({ code: "LEASE_LOST" });
  expect(await isHeldAt(45_000)).toBe(false);
});

/**
 * The servers restarted so long ago that they can't have lost a hold, but their quarantine is yet to start.
 */
async function restartedLongAgo(stage: Stage, indexes?: readonly number[]): Promise<void> {
  wipe(stage, indexes);
  await stage.time.advance(HOUR_MS);
}

test("exactly one host runs a job whose time falls into a quarantine", async () => {
  const { stage, locker, rival } = await setUp();
  await restartedLongAgo(stage);
  const calls = Promise.all(
    [locker, rival].map((host) => host.tryWithLock("k", { minHoldMs: 60_000 }, () => "ran")),
  );
  expect(await stage.lasting(calls)).toBeGreaterThan(DEFAULTS.maxValidityMs);
  expect((await calls).flatMap((each) => each?.result ?? [])).toEqual(["ran"]);
});

test("a try fails at once in a quarantine that outlasts its hold", async () => {
  const { stage, locker } = await setUp();
  await restartedLongAgo(stage);
  const call = locker.tryWithLock("k", { minHoldMs: 20_000 }, () => expect.fail("it ran"));
  expect(await stage.lasting(call)).toBeLessThan(100);
  expect((await stage.error(call)).message).toMatch(/Locking resumes in 3\d/);
});

test.each([
  ["its requests", { toMs: [1_500, 1_500], backMs: [0, 0] }],
  ["its replies", { toMs: [0, 0], backMs: [1_500, 1_500] }],
] as const)("a try never runs its job after the hold's length, if %s are slow", async (_, delay) => {
  const { stage, locker, links, isHeldAt } = await setUp();
  for (const link of links) link.setDelay(delay);
  const error = await stage.error(locker.tryWithLock("k", { minHoldMs: 1_000 }, () => expect.fail("it ran")));
  expect([error.code, error.message]).toEqual([
    "NO_QUORUM",
    expect.stringContaining("Use a longer minimum hold"),
  ]);
  expect(await isHeldAt(5_000)).toBe(false);
});

test("a hold is asked of every server at once, although other locks ask only a quorum", async () => {
  const { stage, locker, events } = await setUp();
  for (let i = 0; i < 10; i++) await stage.wait(locker.withLock("warm", noWork));
  await stage.wait(locker.tryWithLock("k", { minHoldMs: 5_000 }, noWork));
  const [plain, hold] = events("acquired").slice(-2);
  const isLeftOut = ({ vote }: { readonly vote: string }): boolean => vote === "not-asked";
  expect([plain?.votes.some(isLeftOut), hold?.votes.some(isLeftOut)]).toEqual([true, false]);
});

test("withLock only waits for a hold if it is told to", async () => {
  const { stage, locker } = await setUp();
  const error = await stage.error(locker.withLock("k", { minHoldMs: 5_000 }, () => expect.fail("it ran")));
  expect(error).toMatchObject({ code: "INVALID_OPTION", option: "waitMs" });
  expect(error.message).toContain("Use tryWithLock");

  const throttled = () => locker.withLock("k", { minHoldMs: 5_000, waitMs: 10_000 }, () => "ran");
  expect(await stage.wait(throttled())).toBe("ran");
  expect(await stage.lasting(throttled())).toBeGreaterThan(4_900);
});

describe("a rival's attempt that has yet to be released", () => {
  const HOLD = { minHoldMs: 600_000 };
  const ATTEMPT = { owner: "0".repeat(32), ttlMs: 60_000, proposal: 1n };

  /** The third server is too young for the hold, and `on` have the attempt's lock. */
  async function blockedOn(key: string, on: readonly number[]) {
    const world = await startedStage();
    const { stage, locker } = world;
    stage.memoryBackends[2]?.restart("lost");
    await stage.wait(locker.withLock("other", noWork));
    await stage.time.advance(120_000);
    for (const i of on) await stage.wait(stage.session(i).acquire({ key, ...ATTEMPT }));
    return world;
  }

  test("causes no skip if it is on one of the two servers that count", async () => {
    const { stage, locker } = await blockedOn("k", [1]);
    void stage.time.sleep(3_000).then(() => stage.session(1).release("k", ATTEMPT.owner));
    expect(await stage.wait(locker.tryWithLock("k", HOLD, () => "ran"))).toEqual({ result: "ran" });
  });

  test("causes a skip long before it expires, if it stays", async () => {
    const { stage, locker } = await blockedOn("k", [1]);
    const call = locker.tryWithLock("k", HOLD, () => expect.fail("it ran"));
    expect(await stage.lasting(call)).toBeLessThan(6_000);
    expect(await call).toBeUndefined();
  });
});

describe("a skip", () => {
  const HOLD = { minHoldMs: 300_000 };

  test.each([
    [1_000, []],
    [320_000, []],
    [HOUR_MS, ["LONG_HOLD"]],
  ])("%i ms after a run that hangs has begun warns %j", async (afterMs, expected) => {
    const { stage, locker, rival, events } = await setUp();
    void rival.tryWithLock("k", HOLD, () => new Promise(noWork));
    await stage.time.advance(afterMs);
    expect(await stage.wait(locker.tryWithLock("k", HOLD, noWork))).toBeUndefined();
    expect(events("warning").map(({ code }) => code)).toEqual(expected);
  });

  test("warns once for a host that tries every minute, and names the key and the times", async () => {
    const { stage, locker, rival, events } = await setUp();
    void rival.tryWithLock("k", HOLD, () => new Promise(noWork));
    for (let minutes = 1; minutes <= 20; minutes++) {
      await stage.time.advance(60_000);
      await stage.wait(locker.tryWithLock("k", HOLD, noWork));
    }
    const message = expect.stringMatching(/held for 6m\d?s?, well beyond its 5m minimum hold/) as string;
    expect(events("warning")).toEqual([{ code: "LONG_HOLD", key: "k", message }]);
  });
});

test("a host that is cut off gives up before another host's hold has ended", async () => {
  const { stage, locker, links, rival } = await setUp();
  for (const link of links) link.kill();
  const cutOff = locker.tryWithLock("k", { minHoldMs: 20_000 }, () => expect.fail("it ran twice"));
  void stage.time.sleep(19_000).then(() => links.forEach((link) => link.revive()));
  await stage.wait(rival.tryWithLock("k", { minHoldMs: 20_000 }, noWork));
  expect(await stage.error(cutOff)).toMatchObject({ code: "NO_QUORUM" });
});

test("so does a host that is cut off from one server while another is quarantined", async () => {
  const { stage, locker, links, rival } = await setUp();
  await restartedLongAgo(stage, [0]);
  links[2]?.kill();
  await stage.wait(rival.tryWithLock("k", { minHoldMs: 40_000 }, noWork));
  const cutOff = locker.tryWithLock("k", { minHoldMs: 40_000 }, () => expect.fail("it ran twice"));
  expect(await stage.error(cutOff)).toMatchObject({ code: "QUARANTINED" });
});

test("a job survives a short outage late in a quarantine", async () => {
  const { stage, locker, links } = await setUp();
  await restartedLongAgo(stage);
  void stage.time.sleep(20_000).then(() => links.forEach((link) => link.kill()));
  void stage.time.sleep(20_400).then(() => links.forEach((link) => link.revive()));
  const call = locker.tryWithLock("k", { minHoldMs: 40_000 }, () => "ran");
  expect(await stage.wait(call)).toMatchObject({ result: "ran" });
});

test("a job survives the quarantine of one server while another is down", async () => {
  const { stage, locker, links } = await setUp();
  await restartedLongAgo(stage, [0]);
  links[1]?.setDelay({ toMs: [3, 3], backMs: [3, 3] });
  links[2]?.kill();
  const call = locker.tryWithLock("k", { minHoldMs: 40_000 }, () => "ran");
  expect(await stage.wait(call)).toMatchObject({ result: "ran" });
});

test("a job survives an outage that is shorter than half of its hold", async () => {
  const { stage, locker, links } = await setUp();
  for (const link of links) link.kill();
  void stage.time.sleep(8_000).then(() => links.forEach((link) => link.revive()));
  const call = locker.tryWithLock("k", { minHoldMs: 20_000 }, () => "ran");
  expect(await stage.wait(call)).toMatchObject({ result: "ran" });
});

test.each([
  { minHoldMs: -1 },
  { minHoldMs: "5m" },
  { minHoldMs: 86_400_001 },
  { minHoldMs: 1, reentrant: true },
])("%j is refused", async (options) => {
  const { stage, locker } = await setUp();
  const error = await stage.error(locker.tryWithLock("k", options as never, noWork));
  expect(error).toMatchObject({ code: "INVALID_OPTION", option: "minHoldMs" });
});

test("a try that waits for the servers counts as one call, with all of its attempts and time", async () => {
  const { stage, locker, links } = await startedStage(DEFAULTS);
  const failures: unknown[] = [];
  locker.on("acquireFailed", (event) => failures.push(event));
  for (const link of links.slice(1)) link.kill();

  const error = await stage.error(locker.tryWithLock("k", { minHoldMs: 20_000 }, noWork));
  const isAbout = (value: number): unknown =>
    expect.toSatisfy((seen: number) => Math.abs(seen / value - 1) < 0.2);
  const whole = { attempts: isAbout(53), waitedMs: isAbout(10_000) };
  expect(error).toMatchObject({ code: "NO_QUORUM", ...whole });
  expect(failures).toMatchObject([whole]);
});
