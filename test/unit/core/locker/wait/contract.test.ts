/** What `docs/locking/timeouts.md` promises about `waitMs`, for every kind of call. */
import { describe, expect, test } from "vitest";
import { BackendError, type Locker, type QuorumLockError } from "../../../../../src/index.js";
import type { Backend } from "../../../../../src/core/store/backend.js";
import { createStage, startedClient, type Client, type Stage } from "../stage.js";

const DEFAULTS = { ttlMs: undefined, maxValidityMs: undefined, waitMs: undefined } as const;
const job = (): string => "ran";

type Call = (locker: Locker, options: { waitMs: number; signal?: AbortSignal }) => Promise<unknown>;
const CALLS: Readonly<Record<string, Call>> = {
  withLock: (locker, options) => locker.withLock("k", options, job),
  "several keys": (locker, options) => locker.withLock(["k", "l"], options, job),
  "a semaphore": (locker, options) => locker.semaphore("k", { permits: 1 }).withPermit(options, job),
  "a reader": (locker, options) => locker.readWriteLock("k").withRead(options, job),
  "a writer": (locker, options) => locker.readWriteLock("k").withWrite(options, job),
};

const codeOf = (call: Promise<unknown>): Promise<unknown> => call.catch(({ code }: QuorumLockError) => code);

async function nearbyClient(stage: Stage): Promise<Client> {
  const client = await startedClient(stage, DEFAULTS);
  for (const link of client.links) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
  return client;
}

/** The returned function makes all servers refuse releases for a while. */
function withFailingReleases({ memoryBackends, time }: Stage): (forMs: number) => void {
  let untilMs = 0;
  for (const backend of memoryBackends) {
    const { open, name } = backend;
    const failing: Backend["open"] = (deployment) => {
      const store = open(deployment);
      return {
        ...store,
        fast: undefined,
        write: ([write], condition) =>
          write.value.lock === undefined && time.trueMs() < untilMs
            ? Promise.reject(new BackendError("BACKEND_REFUSED", { backend: name, detail: "no releases" }))
            : store.write([write], condition),
      };
    };
    Object.assign(backend, { open: failing });
  }
  return (forMs) => void (untilMs = time.trueMs() + forMs);
}

describe.each(Object.entries(CALLS))("%s", (name, call) => {
  test.each([0, 3_500])("outlasts a pause of three seconds with a wait of %i ms", async (waitMs) => {
    const stage = createStage();
    const { locker, links } = await nearbyClient(stage);
    for (const link of links) link.hang();
    void stage.time.sleep(3_000).then(() => links.map((link) => link.resume()));
    expect(await stage.wait(call(locker, { waitMs }))).toBe("ran");
  });

  test.each([490, 1_500])(
    "gets a free lock without a wait if a round trip takes %i ms",
    async (roundTripMs) => {
      const stage = createStage();
      const { locker, links } = await nearbyClient(stage);
      for (const link of links) link.setDelay({ toMs: [0, 0], backMs: [roundTripMs, roundTripMs] });
      expect(await stage.wait(call(locker, { waitMs: 0 }))).toBe("ran");
    },
  );

  test.each([1_000, 4_900, 6_000])(
    "doesn't report a free key as held after a pause of %i ms in its second step",
    async (pauseMs) => {
      const stage = createStage();
      const { locker, links } = await nearbyClient(stage);
      void stage.time.sleep(2.5).then(() => links.slice(1).map((link) => link.hang()));
      void stage.time.sleep(pauseMs).then(() => links.map((link) => link.resume()));
      expect(await stage.wait(codeOf(call(locker, { waitMs: 0 })))).toMatch(
        pauseMs < 5_000 ? /ran/ : /ran|NO_QUORUM/,
      );
    },
  );

  // Only a writer has a second step.
  test.each(name === "a writer" ? [0, 2.5] : [0])(
    "ends at its signal if the servers hang after %s ms, and leaves no lock behind",
    async (hangsAfterMs) => {
      const stage = createStage();
      const { locker, links } = await nearbyClient(stage);
      const timeout = new AbortController();
      void stage.time.sleep(hangsAfterMs).then(() => links.map((link) => link.hang()));
      void stage.time.sleep(300).then(() => timeout.abort());
      const calling = codeOf(call(locker, { waitMs: 1_000, signal: timeout.signal }));
      expect([await stage.lasting(calling), await calling]).toEqual([300, "ABORTED"]);

      for (const link of links) link.resume();
      await stage.time.advance(100);
      for await (const { key } of stage.client(DEFAULTS).locker.admin.list()) expect.fail(`${key} is locked`);
    },
  );

  test.for([
    [0, 3_000, "ran"],
    [4_500, 3_000, "ran"],
    [0, 60_000, "NO_QUORUM"],
    [2_500, 60_000, "NO_QUORUM"],
  ] as const)(
    "doesn't take its own attempt for a holder (wait: %i ms, releases fail for %i ms)",
    async ([waitMs, failMs, outcome], { skip }) => {
      // A reader moves on to another slot, and a writer's first lock expires within five seconds.
      skip(/reader|writer/.test(name), "the case doesn't apply to read/write locks");
      const stage = createStage({ polled: [0, 1, 2] });
      const failReleases = withFailingReleases(stage);
      const { locker, links } = await nearbyClient(stage);
      failReleases(failMs);

      // The reads are quick, and the replies to the writes come too late to count.
      const calling = codeOf(call(locker, { waitMs }));
      await stage.time.advance(1.5);
      for (const link of links) link.setDelay({ toMs: [1, 1], backMs: [2_100, 2_100] });
      await stage.time.advance(2);
      for (const link of links) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
      expect(await stage.wait(calling)).toBe(outcome);
    },
  );
});

describe.each([1, 3])("on %i servers", (n) => {
  async function clientAt(roundTripMs: number) {
    const stage = createStage({ n });
    const client = await startedClient(stage, DEFAULTS);
    for (const link of client.links) link.setDelay({ toMs: [0, 0], backMs: [roundTripMs, roundTripMs] });
    await stage.wait(client.locker.withLock("warm", job));
    return { stage, ...client };
  }

  test.each([1, 200, 2_500])(
    "a wait of %i ms ends 0.1 s later if they hang, and blames none for that",
    async (waitMs) => {
      const { stage, locker, links, events } = await clientAt(1);
      for (const link of links) link.hang();
      const calling = codeOf(locker.acquire("k", { waitMs }));
      expect([await stage.lasting(calling), await calling]).toEqual([
        expect.closeTo(waitMs + 100, -1),
        "NO_QUORUM",
      ]);
      expect(events("backendError")).toHaveLength(waitMs < 2_000 ? 0 : n);
    },
  );

  test.each([1, 80, 300])(
    "a burst with a wait of 1 ms gets its free keys, %i ms away",
    async (roundTripMs) => {
      const { stage, locker } = await clientAt(roundTripMs);
      const calls = Array.from({ length: 500 }, (_, i) =>
        codeOf(locker.withLock(`k${i}`, { waitMs: 1 }, job)),
      );
      expect(new Set(await stage.wait(Promise.all(calls)))).toEqual(new Set(["ran"]));
    },
  );

  test("a short wait ends within a second more, however slow they are", async () => {
    const { stage, locker } = await clientAt(1_800);
    const calling = codeOf(locker.acquire("k", { waitMs: 200 }));
    expect([await stage.lasting(calling), await calling]).toEqual([expect.closeTo(1_200, -1), "NO_QUORUM"]);
  });

  test("a short wait gets a free key although its request could only leave after a stall", async () => {
    const { stage, locker, links, process } = await clientAt(1);
    for (const link of links) link.setDelay({ toMs: [300, 300], backMs: [10, 10] });
    const calling = codeOf(locker.withLock("k", { waitMs: 50 }, job));
    process.stall(300);
    expect(await stage.wait(calling)).toBe("ran");
  });

  test("a waiter whose process was blocked past its deadline still learns that the key is held", async () => {
    const { stage, locker, process } = await clientAt(1);
    await stage.wait(stage.client(DEFAULTS).locker.acquire("k"));
    const calling = codeOf(locker.acquire("k", { waitMs: 200 }));
    await stage.time.advance(100);
    process.stall(3_000);
    expect(await stage.wait(calling)).toBe("LOCK_HELD");
  });
});

test("names the holder although a server has long been hung", async () => {
  const stage = createStage();
  const holder = await startedClient(stage, { ...DEFAULTS, label: "web-1" });
  const { locker, links } = await nearbyClient(stage);
  void codeOf(holder.locker.readWriteLock("k").withWrite(() => stage.time.sleep(60_000)));
  await stage.time.advance(100);
  links[0]?.hang();
  const error = await stage.error(locker.readWriteLock("k").withWrite({ waitMs: 20_000 }, job));
  expect(error).toMatchObject({ code: "LOCK_HELD", holder: { label: "web-1" } });
});

// The caller only queues for four of the permits.
test.for([0, 1, 2, 3, 4])(
  "a wait that ends behind a semaphore's other waiters still gets a free permit (%i)",
  async (freed) => {
    const stage = createStage();
    const [holder, stuck, caller] = [
      await nearbyClient(stage),
      await nearbyClient(stage),
      await nearbyClient(stage),
    ];
    const permitOf = ({ locker }: Client, waitMs: number) =>
      locker.semaphore("k", { permits: 9 }).acquire({ waitMs });
    const held = await stage.wait(Promise.all(Array.from({ length: 9 }, () => permitOf(holder, 1_000))));
    void permitOf(stuck, 60_000).catch(() => undefined);
    await stage.time.advance(100);
    stuck.process.stall(60_000);

    const waiting = permitOf(caller, 700);
    await stage.time.advance(20);
    void held[freed]?.release();
    expect(await stage.wait(waiting)).toHaveProperty("token");
  },
);

test.each([1, 3])(
  "while %i servers are silent, a stream of tries fails after about five seconds each",
  async (n) => {
    const stage = createStage({ n });
    const { locker, links } = await nearbyClient(stage);
    for (const link of links) link.hang();

    const tookMs: number[] = [];
    for (let i = 0; i < 200; i++) {
      const startedMs = stage.time.trueMs();
      void locker.tryAcquire(`k${i}`).catch(() => tookMs.push(stage.time.trueMs() - startedMs));
      await stage.time.advance(100);
    }
    expect(Math.max(...tookMs)).toBeCloseTo(5_000, -3);
  },
);

test.each([{}, { clockSkewMs: 20_000 }, { driftPpm: 100_000 }, { maxValidityMs: 120_000 }])(
  "the default wait outlasts a quarantine with %o",
  async (settings) => {
    const stage = createStage();
    for (const backend of stage.memoryBackends) {
      Object.assign(backend.capabilities, { lateByMs: 10_000 });
      backend.restart("lost");
    }
    const { locker } = stage.client({ ...DEFAULTS, ...settings });
    expect(await stage.wait(locker.withLock("k", job))).toBe("ran");
  },
);
