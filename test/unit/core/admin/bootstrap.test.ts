import { describe, expect, test } from "vitest";
import type { Locker, QuarantinedError } from "../../../../src/index.js";
import { createStage, makeVolatile, startedClient, startedStage, type Stage } from "../locker/stage.js";

describe("first contact with a new deployment", () => {
  test('takes eight round trips under "auto" and no pause', async () => {
    const stage = createStage();
    const { locker, links, events } = stage.client();
    for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    expect(await stage.lasting(locker.acquire("key"))).toBe(80);
    expect(events("backendBootstrapped").map(({ backend }) => backend)).toEqual(["b1", "b2", "b3"]);
    expect(events("backendQuarantined")).toEqual([]);
  });

  test('works under "auto" for one backend, and warns once, naming the remedies', async () => {
    const stage = createStage({ n: 1 });
    makeVolatile(stage);
    const { locker, events } = stage.client({ waitMs: 10_000 });
    for (const key of ["a", "b"]) await stage.wait(locker.acquire(key));
    const warnings = events("warning").filter(({ code }) => code === "VOLATILE_BACKEND");
    expect(warnings).toHaveLength(1);
    expect(warnings[0]?.message).toMatch(
      /b1 is the only backend.*pauses locking for about 1m3s.*Make it durable/s,
    );
  });

  test('is refused under "strict" with an error that says for how long, and works after bootstrap()', async () => {
    const stage = createStage();
    const { locker, events } = stage.client({ restartGuard: "strict", waitMs: 100 });
    const error = (await stage.error(locker.acquire("key"))) as QuarantinedError;
    expect(error.code).toBe("QUARANTINED");
    expect(error.message).toMatch(/wait 1m\ds for locking to start/);
    expect(error.retryAfterMs).toBeGreaterThan(60_000);
    expect(error.votes.slice(0, 2).map(({ vote }) => vote)).toEqual(["quarantined", "quarantined"]);
    expect(events("backendQuarantined").map(({ backend }) => backend)).toEqual(["b1", "b2", "b3"]);

    expect(await stage.wait(locker.admin.bootstrap())).toEqual({
      outcome: "initialized",
      initialized: ["b1", "b2", "b3"],
    });
    expect(await stage.lasting(locker.acquire("key"))).toBe(0);
    expect(await stage.wait(locker.admin.bootstrap())).toEqual({ outcome: "in-use", initialized: [] });
  });

  test('starts by itself under "strict" when the quarantine is over', async () => {
    const stage = createStage();
    const { locker } = stage.client({
      restartGuard: "strict",
      maxValidityMs: 1_000,
      clockSkewMs: 100,
      waitMs: 5_000,
    });
    const tookMs = await stage.lasting(locker.acquire("key"));
    expect(tookMs).toBeGreaterThanOrEqual(1_212);
    expect(tookMs).toBeLessThan(1_500);
  });

  test("is reported once per backend, also by an operator's bootstrap", async () => {
    const stage = createStage();
    const { locker, events } = stage.client();
    await stage.wait(locker.admin.bootstrap());
    expect(events("backendBootstrapped")).toHaveLength(3);
  });

  test('installs the membership at once under "off", which assumes no data loss', async () => {
    const stage = createStage();
    const { locker, events } = stage.client({ restartGuard: "off" });
    expect(await stage.lasting(locker.acquire("key"))).toBe(0);
    expect(events("backendBootstrapped")).toHaveLength(3);
    const second = stage.client({ restartGuard: "off" });
    await stage.wait(second.locker.acquire("other"));
    expect(second.links.map(({ calls }) => calls.acquire)).toEqual([1, 1, 1]);
  });

  test("does not start a deployment of which one backend cannot be reached", async () => {
    const stage = createStage();
    const { locker, links, events } = stage.client({ waitMs: 1_000 });
    links[2]?.hang();
    expect((await stage.error(locker.acquire("key"))).code).toBe("NO_QUORUM");
    expect(events("backendBootstrapped")).toEqual([]);
    links[2]?.resume();
    await stage.wait(locker.acquire("key"));
  });

  test("sends a bootstrap again when it failed, so that no backend stays out for a whole quarantine", async () => {
    const stage = createStage();
    const { locker, links } = stage.client({ waitMs: 5_000 });
    for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    const acquiring = locker.acquire("key");
    // The bootstraps are on their way. The first write was the new metadata record.
    await stage.time.advance(52);
    expect(links.map(({ calls }) => calls.swapMetadata)).toEqual([2, 2, 2]);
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

  test("works for a locker that starts while another one is bootstrapping", async () => {
    const { stage } = await startedStage();
    const { locker, events } = stage.client();
    expect(await stage.lasting(locker.acquire("key"))).toBe(0);
    expect(events("backendBootstrapped")).toEqual([]);
  });
});

describe("bootstrap()", () => {
  test.each([
    ["hang", /b2: timed out after/],
    ["kill", /b2: connection refused/],
  ] as const)("rejects with NO_QUORUM and the cause after the %s of a backend", async (fault, words) => {
    const stage = createStage();
    const { locker, links } = stage.client({ restartGuard: "strict" });
    links[1]?.[fault]();
    const error = await stage.error(locker.admin.bootstrap());
    expect(error.code).toBe("NO_QUORUM");
    expect(error.message).toMatch(words);
  });

  test("rejects with NO_QUORUM when a backend did not answer the bootstrap itself", async () => {
    const stage = createStage();
    const { locker, links } = stage.client({ restartGuard: "strict" });
    for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    const starting = locker.admin.bootstrap();
    starting.catch(() => undefined);
    await stage.time.advance(7);
    links[1]?.hang();
    expect((await stage.error(starting)).message).toMatch(/b2: timed out after/);
  });

  test.for<[string, (stage: Stage) => unknown]>([
    ["all vote", () => undefined],
    ["two have restarted", (stage) => [0, 1].map((i) => stage.memoryBackends[i]?.restart("lost"))],
    [
      "an operator has quarantined all",
      (stage) => Promise.all([0, 1, 2].map((i) => stage.session(i).quarantine())),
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

  test("leaves the startup wait alone if it doesn't list all members", async () => {
    const stage = createStage();
    makeVolatile(stage, { showsRestarts: true });
    for (const backend of stage.memoryBackends) backend.restart("lost");
    await stage.error(stage.client().locker.tryAcquire("key"));
    expect((await stage.wait(stage.client({ of: [0, 1] }).locker.admin.bootstrap())).outcome).toBe("in-use");
    expect((await stage.session(0).status()).kind).toBe("quarantined");
  });

  test("works from several processes at once, beside a waiting client", async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const stage = createStage({ seed });
      makeVolatile(stage, { showsRestarts: true });
      for (const backend of stage.memoryBackends) backend.restart("lost");
      const calls = [0, 1, 2].map((i) => {
        const { locker, links } = stage.client();
        for (const link of links) link.setDelay({ toMs: [1, 20], backMs: [1, 20] });
        return i === 0 ? locker.acquire("key") : locker.admin.bootstrap();
      });
      await stage.wait(Promise.all(calls));
      for (const i of [0, 1, 2])
        expect((await stage.session(i).status()).kind, `seed ${seed}`).toBe("in-service");
    }
  });

  test("rejects with CLOSED after close()", async () => {
    const stage = createStage();
    const { locker } = stage.client();
    await stage.wait(locker.close());
    expect((await stage.error(locker.admin.bootstrap())).code).toBe("CLOSED");
  });
});

describe("a backend that restarted without its data", () => {
  test("gets the membership installed, so that no client bootstraps it again", async () => {
    const { stage, locker } = await startedStage();
    stage.memoryBackends[0]?.restart("lost");
    await stage.wait(locker.acquire("key"));
    await stage.time.advance(100);
    expect(await stage.session(0).status()).toMatchObject({
      kind: "quarantined",
      identity: { membership: expect.any(String) },
    });
  });

  test("is sent the membership until it acknowledges", async () => {
    const { stage, locker, links } = await startedStage();
    stage.memoryBackends[0]?.restart("lost");
    for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    await stage.wait(locker.acquire("key"));
    links[0]?.kill();
    await stage.time.advance(500);
    links[0]?.revive();
    await stage.time.advance(5_000);
    expect(await stage.session(0).status()).toMatchObject({ identity: { membership: expect.any(String) } });
  });

  test("is reported by a locker that hears of it before it hears of the others", async () => {
    const { stage } = await startedStage();
    stage.memoryBackends[0]?.restart("lost");
    const late = stage.client();
    late.links[1]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    late.links[2]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    for (const key of ["a", "b"]) await stage.wait(late.locker.acquire(key));
    expect(late.events("backendQuarantined").map(({ backend }) => backend)).toEqual(["b1"]);
  });

  test("is not bootstrapped by a new client during an operator's quarantine, even if all backends are quarantined", async () => {
    const { stage } = await startedStage();
    for (const [i, backend] of stage.memoryBackends.entries()) {
      backend.restart("lost");
      await stage.session(i).quarantine();
    }
    const { locker, events } = stage.client({ waitMs: 500 });
    expect((await stage.error(locker.acquire("key"))).code).toBe("QUARANTINED");
    expect(events("backendBootstrapped")).toEqual([]);
  });

  test("lets four lockers that start during its quarantine win with the other backends, without bootstrapping", async () => {
    const { stage } = await startedStage();
    stage.memoryBackends[1]?.restart("lost");
    const clients = [1, 2, 3, 4].map(() => stage.client());
    await stage.wait(Promise.all(clients.map(({ locker }, i) => locker.acquire(`key-${i}`))));
    expect(clients.flatMap(({ events }) => events("backendBootstrapped"))).toEqual([]);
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
])("a short wait for %s outlasts the bootstrap of new backends", async (_, call) => {
  const stage = createStage();
  makeVolatile(stage);
  const { locker, links } = stage.client();
  for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
  const called = call(locker);
  expect(await stage.lasting(called)).toBeGreaterThan(2_000);
  expect(await called).toBe("done");
});

test('the start pause is no excuse for a longer wait under "strict", where nobody starts the deployment', async () => {
  const stage = createStage();
  makeVolatile(stage);
  const { locker } = stage.client({ restartGuard: "strict", waitMs: 300 });
  expect(await stage.lasting(locker.acquire("key").catch(() => undefined))).toBeLessThan(500);
});

test("with force, leaves a member in quarantine, since the missing one may have a lock that it has lost", async () => {
  const stage = createStage();
  const holder = await startedClient(stage);
  holder.links[1]?.kill();
  await stage.wait(holder.locker.acquire("job", { ttlMs: 20_000 }));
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

test("with force, recovers from two such commands that have each taken one server", async () => {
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
  expect(outcomes.map(({ status }) => status)).toEqual(["rejected", "rejected"]);

  const { locker, links } = stage.client({ waitMs: undefined });
  links[2]?.kill();
  expect((await stage.wait(locker.admin.bootstrap({ force: true }))).outcome).toBe("recovered");
  await stage.wait(locker.acquire("job"));
});
