import { describe, expect, test } from "vitest";
import type { Locker } from "../../../../src/index.js";
import { createStage, startedClient, startedStage, type Stage } from "../locker/stage.js";

describe("first contact with a new deployment", () => {
  test("takes eight round trips and no pause", async () => {
    const stage = createStage();
    const { locker, links, events } = stage.client();
    for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    expect(await stage.lasting(locker.acquire("key"))).toBe(80);
    expect(events("backendQuarantined")).toEqual([]);
  });

  test("works for one backend, and warns once, naming the remedies", async () => {
    const stage = createStage({ n: 1 });
    for (const backend of stage.memoryBackends) Object.assign(backend.capabilities, { inProcess: false });
    const { locker, events } = stage.client({ waitMs: 10_000 });
    for (const key of ["a", "b"]) await stage.wait(locker.acquire(key));
    const warnings = events("warning").filter(({ code }) => code === "VOLATILE_BACKEND");
    expect(warnings).toHaveLength(1);
    expect(warnings[0]?.message).toMatch(
      /b1 is the only backend.*pauses locking for about 1m3s.*Make it durable/s,
    );
  });

  test("does not set up a membership of which one backend cannot be reached", async () => {
    const stage = createStage();
    const { locker, links } = stage.client({ waitMs: 1_000 });
    links[2]?.hang();
    expect((await stage.error(locker.acquire("key"))).code).toBe("NO_QUORUM");
    links[2]?.resume();
    await stage.wait(locker.acquire("key"));
  });

  test("writes the membership again if that failed, so that no backend stays out for a whole quarantine", async () => {
    const stage = createStage();
    const { locker, links } = stage.client({ waitMs: 5_000 });
    for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    const acquiring = locker.acquire("key");
    // The writes of the membership are on their way. Before them, the attempt and the survey both wrote a
    // blank record.
    await stage.time.advance(52);
    expect(links.map(({ calls }) => calls.swapMetadata)).toEqual([3, 3, 3]);
    for (const link of links.slice(1)) {
      link.kill();
      link.revive();
    }
    await stage.wait(acquiring);
    expect(stage.time.trueMs()).toBeLessThan(500);
    await stage.time.advance(500);
    for (const i of [0, 1, 2]) expect((await stage.session(i).status()).kind).toBe("in-service");
  });

  test.each([1, 2, 3, 4, 5, 6, 7, 8])(
    "works for all calls at once that do not wait, of one locker and of several (seed %i)",
    async (seed) => {
      const stage = createStage({ seed });
      const clients = [1, 2, 3].map(() => stage.client({ waitMs: 0 }));
      for (const { links } of clients) {
        for (const link of links) link.setDelay({ toMs: [1, 5], backMs: [1, 5] });
      }
      const keys = Array.from({ length: 20 }, (_, i) => `key-${i}`);
      const calls = clients.flatMap(({ locker }, i) => keys.map((key) => locker.acquire(`${i}-${key}`)));
      const leases = await stage.wait(Promise.all(calls));
      expect(leases).toHaveLength(60);
      expect(stage.time.trueMs()).toBeLessThan(300);
    },
  );
});

describe("bootstrap()", () => {
  test.each([
    ["hang", /b2 did not respond in time/],
    ["kill", /b2 failed \(connection refused\)/],
  ] as const)("rejects with NO_QUORUM and the cause after the %s of a backend", async (fault, words) => {
    const stage = createStage();
    const { locker, links } = stage.client();
    links[1]?.[fault]();
    const error = await stage.error(locker.admin.bootstrap());
    expect(error.code).toBe("NO_QUORUM");
    expect(error.message).toMatch(words);
  });

  test("rejects with NO_QUORUM when a backend did not answer the bootstrap itself", async () => {
    const stage = createStage();
    const { locker, links } = stage.client();
    for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    const starting = locker.admin.bootstrap();
    starting.catch(() => undefined);
    await stage.time.advance(7);
    links[1]?.hang();
    expect((await stage.error(starting)).message).toMatch(/b2 did not respond in time/);
  });

  test.for<[string, (stage: Stage) => unknown]>([
    ["all vote", () => undefined],
    [
      "an operator has quarantined all",
      (stage) =>
        stage.wait(
          Promise.all(["b1", "b2", "b3"].map((name) => stage.client().locker.admin.quarantine(name))),
        ),
    ],
  ])("writes nothing to used backends if %s, even while one is down", async ([, arrange]) => {
    const { stage } = await startedStage();
    await stage.time.advance(1_000);
    await arrange(stage);

    const { locker, links } = stage.client();
    expect((await stage.wait(locker.admin.bootstrap())).outcome).toBe("in-use");
    links[0]?.kill();
    expect((await stage.wait(locker.admin.bootstrap())).outcome).toBe("in-use");
    expect(links.map(({ calls }) => calls.swapMetadata)).toEqual([0, 0, 0]);
  });

  test("rejects with CLOSED after close()", async () => {
    const stage = createStage();
    const { locker } = stage.client();
    await stage.wait(locker.close());
    expect((await stage.error(locker.admin.bootstrap())).code).toBe("CLOSED");
  });
});

describe("a backend that restarted without its data", () => {
  test("is reported by a locker that hears of it before it hears of the others", async () => {
    const { stage } = await startedStage();
    stage.memoryBackends[0]?.restart("lost");
    const late = stage.client();
    late.links[1]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    late.links[2]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    for (const key of ["a", "b"]) await stage.wait(late.locker.acquire(key));
    expect(late.events("backendQuarantined").map(({ backend }) => backend)).toEqual(["b1"]);
  });

  test("doesn't pass for new after an operator's quarantine", async () => {
    const { stage } = await startedStage();
    for (const [i, backend] of stage.memoryBackends.entries()) {
      backend.restart("lost");
      await stage.session(i).quarantine();
    }
    const { locker } = stage.client({ waitMs: 500 });
    expect((await stage.error(locker.acquire("key"))).code).toBe("QUARANTINED");
  });

  test("lets four lockers that start during its quarantine win with the other backends", async () => {
    const { stage } = await startedStage();
    stage.memoryBackends[1]?.restart("lost");
    const clients = [1, 2, 3, 4].map(() => stage.client());
    await stage.wait(Promise.all(clients.map(({ locker }, i) => locker.acquire(`key-${i}`))));
  });

  test.for([
    { apartMs: 2_000, pauses: true },
    { apartMs: 5_000, pauses: true },
    { apartMs: 10_000, pauses: true },
    { apartMs: 35_000, pauses: false },
  ])(
    "costs no lease and fails no default wait if the others follow $apartMs ms apart; locking pauses: $pauses",
    async ({ apartMs, pauses }) => {
      const stage = createStage();
      const defaults = { ttlMs: undefined, maxValidityMs: undefined, waitMs: undefined };
      const holder = await startedClient(stage, defaults);
      const lease = await stage.wait(holder.locker.acquire("kept"));

      const waitsMs: Promise<number>[] = [];
      for (const backend of stage.memoryBackends) {
        backend.restart("lost");
        const askedAtMs = stage.time.trueMs();
        const { locker } = stage.client(defaults);
        waitsMs.push(locker.withLock(backend.name, () => stage.time.trueMs() - askedAtMs));
        await stage.time.advance(apartMs);
      }

      const longestMs = Math.max(...(await stage.wait(Promise.all(waitsMs))));
      expect(longestMs).toBeCloseTo(pauses ? 32_400 : 0, -3);
      expect(lease.signal.aborted).toBe(false);
    },
  );

  test("keeps the lease of a holder whose lock survived a restart", async () => {
    const { stage, locker, events } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    for (const backend of stage.memoryBackends) backend.restart("kept");
    expect(await stage.wait(lease.extend())).toBeGreaterThan(900);
    expect(events("extended")[0]?.votes.map(({ vote }) => vote)).toContain("granted");
  });
});

const WAIT = { waitMs: 300 };
const done = (): string => "done";

test.each<[string, (locker: Locker) => Promise<unknown>]>([
  ["the locks of a key", (locker) => locker.withLock("key", WAIT, done)],
  ["reads", (locker) => locker.readWriteLock("data").withRead(WAIT, done)],
  ["a write", (locker) => locker.readWriteLock("data").withWrite(WAIT, done)],
  ["a large semaphore", (locker) => locker.semaphore("s", { permits: 20 }).withPermit(WAIT, done)],
])("a short wait for %s outlasts the setup of new backends", async (_, call) => {
  const stage = createStage();
  const { locker, links } = stage.client();
  for (const link of links) link.setDelay({ toMs: [50, 50], backMs: [50, 50] });
  const called = call(locker);
  expect(await stage.lasting(called)).toBeGreaterThan(2 * WAIT.waitMs);
  expect(await called).toBe("done");
});

test("with force, leaves a server in quarantine, since the missing one may have a lock that it has lost", async () => {
  const stage = createStage();
  const holder = await startedClient(stage);
  holder.links[1]?.kill();
  await stage.wait(holder.locker.acquire("job", { ttlMs: 20_000, keepAlive: false }));
  holder.process.stall(20_000);
  stage.memoryBackends[0]?.restart("lost");

  const { locker, links } = stage.client();
  // This gives the restarted server its membership back.
  await stage.wait(locker.acquire("other"));
  links[2]?.kill();
  const { initialized } = await stage.wait(locker.admin.bootstrap({ force: true }));
  expect((await stage.error(locker.acquire("job", { waitMs: 1_000 }))).code).toBe("QUARANTINED");
  expect(initialized).toEqual([]);
});

test("with force, still needs a majority, and doesn't claim that all backends must respond", async () => {
  const stage = createStage();
  const { locker, links } = stage.client();
  for (const link of links.slice(1)) link.kill();
  const { code, message } = await stage.error(locker.admin.bootstrap({ force: true }));
  expect([code, message]).toEqual(["NO_QUORUM", expect.not.stringContaining("every backend must respond")]);
});

test("with force, works from two processes at once", async () => {
  const stage = createStage();
  const operators = [0, 1].map((far) => {
    const { locker, links } = stage.client();
    links[2]?.kill();
    links[far]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    return locker;
  });
  const outcomes = await stage.wait(
    Promise.allSettled(operators.map(({ admin }) => admin.bootstrap({ force: true }))),
  );
  expect(outcomes.map(({ status }) => status)).toEqual(["fulfilled", "fulfilled"]);

  const { locker, links } = stage.client({ waitMs: undefined });
  links[2]?.kill();
  await stage.wait(locker.acquire("job"));
});
