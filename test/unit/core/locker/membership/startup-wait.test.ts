/**
 * What clients do, and say, when all servers are empty and one has just started. `restart-world.ts` judges
 * its safety.
 */
import { describe, expect, test } from "vitest";
import { createStage, makeVolatile, type Client, type Stage } from "../stage.js";

const DEFAULTS = { ttlMs: undefined, maxValidityMs: undefined, waitMs: undefined } as const;
const WAIT =
  /: wait \d\ds for locking to start: b1, b2 and b3 were empty, .*; if the servers are new, quorum-lock init skips the wait$/;

function justStarted(): Stage {
  const stage = createStage();
  makeVolatile(stage, { showsRestarts: true });
  for (const backend of stage.memoryBackends) backend.restart("lost");
  return stage;
}

const warningsOf = ({ events }: Client): readonly string[] => events("warning").map(({ code }) => code);

describe("on servers that have just started", () => {
  test("a call says at once how long it will wait, says nothing else, and gets its lock", async () => {
    const stage = justStarted();
    const client = stage.client(DEFAULTS);
    const acquiring = client.locker.acquire("k");
    await stage.time.advance(10);
    expect(client.events("warning")).toEqual([
      { code: "LONG_WAIT", key: "k", message: expect.stringMatching(WAIT) },
    ]);

    expect(await stage.lasting(acquiring)).toBeCloseTo(32_300, -3);
    await acquiring;
    expect(warningsOf(client)).toEqual(["LONG_WAIT"]);
  });

  test("the error of a call that can't wait says the same, also in a later process", async () => {
    const stage = justStarted();
    for (const { locker } of [stage.client(DEFAULTS), stage.client(DEFAULTS)]) {
      const error = await stage.error(locker.tryAcquire("k"));
      expect(error.code).toBe("QUARANTINED");
      expect(error.message.replace('lock "k" is unavailable: ', "")).toMatch(
        /^wait 30s for locking to start: b1.*; if the servers are new, quorum-lock init skips the wait$/,
      );
    }
  });

  test("bootstrap() ends the wait of a call in another process, and knows that all backends vote", async () => {
    const stage = justStarted();
    const acquiring = stage.client(DEFAULTS).locker.acquire("k");
    await stage.time.advance(5_000);

    const { locker } = stage.client(DEFAULTS);
    await stage.wait(locker.admin.bootstrap());
    expect(locker.status().backends.map(({ state }) => state)).toEqual(["voting", "voting", "voting"]);
    expect(await stage.lasting(acquiring)).toBeLessThan(1_000);
  });

  test("a running client explains the wait again after the next restart", async () => {
    const stage = justStarted();
    const client = stage.client(DEFAULTS);
    for (let restarts = 0; restarts < 2; restarts++) {
      await stage.wait(client.locker.withLock("k", () => undefined));
      await stage.time.advance(1_000);
      for (const backend of stage.memoryBackends) backend.restart("lost");
    }
    expect(warningsOf(client).filter((code) => code !== "BACKEND_NOT_VOTING")).toEqual([
      "LONG_WAIT",
      "LONG_WAIT",
    ]);
  });

  test("nobody is told to run init once a holder has shown that they aren't new", async () => {
    const stage = justStarted();
    await stage.wait(stage.client(DEFAULTS).locker.acquire("held", { keepAlive: true }));
    for (const backend of stage.memoryBackends) backend.restart("lost");
    await stage.time.advance(2_000);

    const error = await stage.error(stage.client(DEFAULTS).locker.tryAcquire("k"));
    expect(error.message).toMatch(/probably in a restart\. Locking resumes in/);
    expect(error.message).not.toContain("init");
  });
});

test.for([
  [29_000, "waits for a quarantine", 32_300],
  [33_000, "starts after the pause", 2_500],
] as const)("a server that has been up for %i ms %s", async ([uptimeMs, , expectedMs]) => {
  const stage = createStage();
  makeVolatile(stage, { showsRestarts: true });
  stage.memoryBackends[1]?.restart("lost");
  await stage.time.advance(uptimeMs);
  expect(await stage.lasting(stage.client(DEFAULTS).locker.acquire("k"))).toBeCloseTo(expectedMs, -3);
});

test("a server that reports no uptime counts as just started", async () => {
  const stage = createStage();
  makeVolatile(stage);
  const [first = expect.fail("no backend")] = stage.memoryBackends;
  const { open } = first;
  const withoutUptime: typeof open = (deployment) => {
    const store = open(deployment);
    return { ...store, read: async (...args) => ({ ...(await store.read(...args)), uptimeMs: undefined }) };
  };
  Object.assign(first, { open: withoutUptime });
  expect(await stage.lasting(stage.client(DEFAULTS).locker.acquire("k"))).toBeGreaterThan(32_000);
});

test.for([{ durable: true }, { inProcess: true }])(
  "a new store with %o adds no wait beside old servers",
  async (kind) => {
    const stage = createStage();
    makeVolatile(stage, { showsRestarts: true });
    const [first = expect.fail("no backend")] = stage.memoryBackends;
    Object.assign(first.capabilities, kind);
    first.restart("lost");
    expect(await stage.lasting(stage.client(DEFAULTS).locker.acquire("k"))).toBeLessThan(3_000);
  },
);

describe.for(["kill", "hang"] as const)("if all servers restart, and one stays down (%s)", (fault) => {
  test.for(["new", "running"])("the error of a %s client doesn't count down", async (which) => {
    const stage = justStarted();
    const running = stage.client(DEFAULTS);
    await stage.wait(running.locker.withLock("k", () => undefined));
    await stage.time.advance(1_000);
    for (const backend of stage.memoryBackends) backend.restart("lost");

    const { locker, links } = which === "new" ? stage.client(DEFAULTS) : running;
    links[2]?.[fault]();
    const error = await stage.error(locker.acquire("k", { waitMs: 8_000 }));
    expect(error).toMatchObject({ code: "NO_QUORUM", retryAfterMs: undefined });
    expect(error.message).toContain("locking can't start without b3");
    expect(error.message).not.toMatch(/for another|resumes|wait \d/);
  });
});
