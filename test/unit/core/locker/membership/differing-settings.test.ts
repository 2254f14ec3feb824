/** A client whose namespace or settings differ from those of the deployment is told so. */
import { describe, expect, test } from "vitest";
import { rejectOtherSettings } from "../../../../../src/core/locker/query/stored-settings.js";
import { memory } from "../../../../../src/backends/memory.js";
import { QuorumLocker } from "../../../../../src/core/api/quorum-locker.js";
import { createLocker, type Locker } from "../../../../../src/index.js";
import { addressOf } from "../../../../../src/core/store/address.js";
import { diagnose, findingsOf } from "../../../../../src/operator/diagnosis/diagnose.js";
import { createStage, makeVolatile, startedClient, type Client, type Stage } from "../stage.js";

const COMPARE = /compare this client's prefix, keyPrefix, table, collection and database/;

async function inUse(n = 3): Promise<Stage> {
  const stage = createStage({ n });
  const { locker } = stage.client();
  await stage.wait(locker.admin.bootstrap());
  await stage.wait(locker.withLock("job", () => undefined));
  await stage.wait(locker.close());
  return stage;
}

/** The findings of `check`, each with its level and its remedy. */
async function check(stage: Stage, locker: Locker): Promise<readonly string[]> {
  const { deployment, configuredQuorum } = QuorumLocker.coreOf(locker).resolved;
  const examined = await stage.wait(locker.admin.checkHealth());
  return findingsOf(diagnose(examined, { ...deployment, configuredQuorum }, new Map())).map(
    ({ finding: { level, text, remedy } }) => `${level}: ${text}; ${remedy}`,
  );
}

describe("a client with another namespace", () => {
  function differingOn(stage: Stage, count: number): Locker {
    const backends = stage.memoryBackends.map((backend, i) => {
      if (i >= count) return backend;
      const empty = memory({ name: backend.name, clock: stage.time.backendClock() });
      return { ...empty, address: addressOf({ server: undefined, namespace: ["shop"] }) };
    });
    return createLocker({ backends, maxValidityMs: 60_000, system: stage.time.process() });
  }

  test("on most backends is told to compare it, before any advice to change the servers", async () => {
    const stage = await inUse();
    const locker = differingOn(stage, 2);
    const { code, message } = await stage.error(locker.acquire("job"));
    expect(code).toBe("DEPLOYMENT_MISMATCH");
    expect(message.split("change-servers")[0]).toMatch(COMPARE);
    expect((await check(stage, locker)).join("\n").split("change-servers")[0]).toMatch(COMPARE);
  });

  test("on one backend gets the same advice in its warning", async () => {
    const stage = await inUse();
    const locker = differingOn(stage, 1);
    const warnings: string[] = [];
    locker.on("warning", ({ code, message }) => code === "MEMBERSHIP_MISMATCH" && warnings.push(message));
    await stage.wait(locker.withLock("job", () => undefined));
    expect(warnings.join().split("change-servers")[0]).toMatch(COMPARE);
  });

  test("is not suspected of a client that only lists an additional server", async () => {
    const stage = createStage({ n: 4 });
    await stage.wait(stage.client({ of: [0, 1, 2] }).locker.admin.bootstrap());
    const client = stage.client({ waitMs: 10_000 });
    await stage.wait(client.locker.withLock("job", () => undefined));
    const said = [
      ...client.events("warning").map(({ message }) => message),
      ...(await check(stage, client.locker)),
    ];
    expect(said.join()).toContain("change-servers");
    expect(said.join()).not.toMatch(COMPARE);
  });
});

describe("a quorum that differs from the stored one", () => {
  const IGNORED = "the configured quorum of 4 is ignored, because the backends store a quorum of 3";

  async function warningsOf(stage: Stage, client: Client): Promise<readonly string[]> {
    for (let i = 0; i < 2; i++) await stage.wait(client.locker.withLock("job", () => undefined));
    return client.events("warning").map(({ code, message }) => `${code}: ${message}`);
  }

  test("causes one warning, and a problem in check", async () => {
    const stage = await inUse(5);
    const client = stage.client({ quorum: 4 });
    expect(await warningsOf(stage, client)).toEqual([
      expect.stringContaining(`MEMBERSHIP_MISMATCH: ${IGNORED}`),
    ]);
    expect(await check(stage, client.locker)).toContainEqual(expect.stringContaining(`problem: ${IGNORED}`));
  });

  test("is stored by change-servers, after which only a client that sets the old one is warned", async () => {
    const stage = await inUse(5);
    await stage.wait(stage.client({ quorum: 4 }).locker.admin.changeServers());
    expect(await warningsOf(stage, stage.client({ quorum: 4 }))).toEqual([]);
    expect(await warningsOf(stage, stage.client())).toEqual([]);
    expect(await warningsOf(stage, stage.client({ quorum: 3 }))).toEqual([
      expect.stringContaining("quorum of 3 is ignored"),
    ]);
  });
});

describe("the start of a process", () => {
  function start(stage: Stage, { locker, process }: Client): Promise<void> {
    return stage.wait(rejectOtherSettings(QuorumLocker.coreOf(locker).resolved, process));
  }

  test("fails if distant servers store another maxValidityMs", async () => {
    const stage = await inUse();
    const client = stage.client({ maxValidityMs: 10_000 });
    for (const link of client.links) link.setDelay({ toMs: [200, 200], backMs: [200, 200] });
    const mismatch = { code: "DEPLOYMENT_MISMATCH", message: expect.stringContaining("maxValidityMs 60000") };
    await expect(start(stage, client)).rejects.toMatchObject(mismatch);
    expect(await stage.atRest()).toBe(true);
  });

  test("fails if the only server that replies stores other settings", async () => {
    const stage = await inUse();
    const client = stage.client({ restartGuard: "off" });
    for (const link of client.links.slice(1)) link.kill();
    await expect(start(stage, client)).rejects.toMatchObject({ code: "DEPLOYMENT_MISMATCH" });
  });

  test.for(["kill", "hang"] as const)("succeeds within four seconds if all servers %s", async (fault) => {
    const stage = await inUse();
    const client = stage.client({ maxValidityMs: 10_000 });
    for (const link of client.links) link[fault]();
    const startedMs = stage.time.trueMs();
    await start(stage, client);
    expect(stage.time.trueMs() - startedMs).toBeLessThanOrEqual(4_000);
  });

  test("succeeds if a single stray server stores other settings", async () => {
    const stage = await inUse();
    await stage.wait(stage.client({ of: [0], maxValidityMs: 10_000 }).locker.admin.quarantine("b1"));
    await expect(start(stage, stage.client())).resolves.toBeUndefined();
  });
});

test("a new maxValidityMs works after the steps in docs/reference/configuration.md", async () => {
  const stage = await inUse();
  for (const name of ["b1", "b2", "b3"]) {
    const { locker } = stage.client({ maxValidityMs: 10_000 });
    await stage.wait(locker.admin.quarantine(name));
    await stage.wait(locker.close());
  }

  const { locker } = stage.client({ maxValidityMs: 10_000 });
  expect(await stage.wait(locker.withLock("report", { waitMs: 120_000 }, () => "ran"))).toBe("ran");
});

describe("a client that allows for worse clocks than the one that started a quarantine", () => {
  const USUAL = { ttlMs: 30_000, maxValidityMs: 30_000, clockSkewMs: 100, waitMs: 10_000 };
  const CAUTIOUS = [{ clockSkewMs: 5_000 }, { driftPpm: 100_000 }];

  /** The first server restarts, and `other` starts its quarantine. */
  async function restartUnder(stage: Stage, other: Client): Promise<void> {
    stage.memoryBackends[0]?.restart("lost");
    await stage.wait(other.locker.withLock("other", () => undefined));
  }

  test("doesn't restore its lock any sooner", async () => {
    for (const cautious of CAUTIOUS) {
      const stage = createStage();
      makeVolatile(stage);
      const other = await startedClient(stage, USUAL);
      const lease = await stage.wait(stage.client({ ...USUAL, ...cautious }).locker.acquire("job"));
      await restartUnder(stage, other);

      const isRestored = async (): Promise<boolean> => {
        for (let i = 0; i < 2; i++) await stage.wait(lease.extend());
        await stage.time.advance(10);
        return (await stage.owners("job"))[0] !== undefined;
      };
      expect(await isRestored()).toBe(false);
      await stage.time.advance(2_500);
      expect(await isRestored()).toBe(true);
    }
  });

  test("doesn't cut the bootstrap pause short", async () => {
    const stage = createStage();
    makeVolatile(stage);
    const other = stage.client(USUAL);
    void other.locker.acquire("job").catch(() => undefined);
    await stage.time.advance(10);
    await stage.wait(other.locker.close());

    const { locker } = stage.client({ ...USUAL, clockSkewMs: 5_000 });
    expect(await stage.lasting(locker.acquire("job"))).toBeGreaterThan(2_400);
  });
});

test("two clients that bootstrap at once with different quorums agree on the smaller one", async () => {
  const stage = createStage();
  makeVolatile(stage);
  const clients = [2, 3].map((quorum) => {
    const client = stage.client({ quorum, waitMs: 60_000 });
    for (const [i, link] of client.links.entries()) {
      const ms = i < 2 === (quorum === 2) ? 1 : 5;
      link.setDelay({ toMs: [ms, ms], backMs: [ms, ms] });
    }
    return client;
  });
  const lock = ({ locker }: Client, i: number): Promise<void> => locker.withLock(`job-${i}`, () => undefined);
  for (let round = 0; round < 3; round++) await stage.wait(Promise.all(clients.map(lock)));

  expect(clients.map(({ locker }) => locker.status().servers?.quorum)).toEqual([2, 2]);
  expect(clients[1]?.events("warning").map(({ message }) => message)).toContainEqual(
    expect.stringMatching(/quorum/),
  );
});
