/** Which calls wait for a connection that is slow to open, and for how long. */
import { expect, test, vi } from "vitest";
import { internalsOf } from "../../../../../src/core/locker/internals.js";
import { BackendError, createLocker } from "../../../../../src/index.js";
import { notConnectedFault } from "../../../../../src/core/store/backend-errors.js";
import type { Backend } from "../../../../../src/core/store/backend.js";
import type { ConnectionState } from "../../../../../src/core/store/connectivity.js";
import { faulty } from "../../../../../src/testing/index.js";
import { createStage, startedClient, type Stage } from "../stage.js";
import { tryWithDetails } from "../../../../support/try-with-details.js";

const CONNECT_TIMEOUT_MS = 10_000;
const NEVER = Infinity;

/** Its requests fail unsent until `connectMs` have passed. */
function slowToConnect({ time }: Stage, backend: Backend, connectMs: number): Backend {
  const link = faulty(backend, { sleep: time.sleep, random: time.random });
  const fault = notConnectedFault(backend.name, undefined, "still waiting for the login");
  const startedMs = time.trueMs();
  let hasEnded = false;
  link.refuse(fault);
  // So that the replies of connected backends come first.
  link.setDelay({ toMs: [0, 0], backMs: [10, 10] });
  const ended = time.sleep(Math.min(connectMs, CONNECT_TIMEOUT_MS)).then(() => {
    hasEnded = true;
    if (connectMs === NEVER) return fault;
    link.refuse(undefined);
    link.setDelay({ toMs: [0, 0], backMs: [0, 0] });
    return undefined;
  });

  const redialed = ended.then(() => time.sleep(CONNECT_TIMEOUT_MS)).then(() => fault);

  const state = (): ConnectionState => {
    const forMs = time.trueMs() - startedMs;
    if (!hasEnded) return { kind: "dialing", forMs, waitingFor: "the login", isPresumedDown: false, ended };
    if (connectMs === NEVER) {
      return { kind: "dialing", forMs: 0, waitingFor: "the login", isPresumedDown: true, ended: redialed };
    }
    return { kind: "open", forMs: forMs - connectMs };
  };
  const connectivity = { state, connect: () => undefined };
  return { ...link, open: (deployment) => ({ ...link.open(deployment), connectivity }) };
}

async function lockerWith(connectMs: readonly number[], { areNew = false } = {}) {
  const stage = createStage();
  if (!areNew) await startedClient(stage);
  const backends = stage.memoryBackends.map((backend, i) => slowToConnect(stage, backend, connectMs[i] ?? 0));
  const locker = createLocker({ backends, maxValidityMs: 60_000, system: stage.time.process() });
  const heard: string[] = [];
  locker.on("backendError", ({ backend }) => heard.push(`failed: ${backend}`));
  locker.on("warning", ({ message }) => heard.push(message));
  await stage.time.advance(1);
  return { stage, locker, heard };
}

test.for([
  [[3_000, 3_000, 3_000], 3_000],
  [[0, 3_000, 9_000], 3_000],
  [[0, 3_000, NEVER], 3_000],
  [[0, 0, NEVER], 0],
] as const)(
  "with connections that take %j ms, tryAcquire gets the lock after %i ms",
  async ([connectMs, ms]) => {
    const { stage, locker } = await lockerWith(connectMs);
    const trying = tryWithDetails(locker, "key");
    expect(await stage.lasting(trying)).toBeCloseTo(ms, -2);
    expect(await trying).toHaveProperty("token");
  },
);

test("once a dial has timed out, the next call doesn't wait for the next dial", async () => {
  const { stage, locker } = await lockerWith([NEVER, NEVER, NEVER]);
  expect(await stage.lasting(tryWithDetails(locker, "key"))).toBeCloseTo(CONNECT_TIMEOUT_MS, -2);
  expect(await stage.lasting(tryWithDetails(locker, "key"))).toBeLessThan(100);
});

test("the first lock on new servers waits for all of them", async () => {
  const { stage, locker } = await lockerWith([0, 0, 5_000], { areNew: true });
  const trying = tryWithDetails(locker, "key");
  expect(await stage.lasting(trying)).toBeCloseTo(5_000, -2);
  expect(await trying).toHaveProperty("token");
});

test("a quorum that says the key is held settles the call without the slow server", async () => {
  const { stage, locker } = await lockerWith([0, 0, NEVER]);
  await stage.wait(locker.acquire("key"));
  const trying = tryWithDetails(locker, "key");
  expect(await stage.lasting(trying)).toBeLessThan(100);
  expect(await trying).toMatchObject({ reason: "held" });
});

test("the retry for a late connection doesn't run into the lock of the first attempt", async () => {
  const stage = createStage({ n: 1 });
  await startedClient(stage);
  const { time } = stage;
  const backend = stage.memoryBackends[0] as Backend;
  const openAtMs = time.trueMs() + 500;
  const state = (): ConnectionState => {
    const forMs = Math.max(0, time.trueMs() - openAtMs);
    return { kind: "open", forMs };
  };

  // The first grant arrives after the deadline, so its lock is still there when the attempt is lost.
  const replyMs = [2_200];
  const open: Backend["open"] = (deployment) => {
    const { fast: _, ...store } = faulty(backend).open(deployment);
    return {
      ...store,
      connectivity: { state, connect: () => undefined },
      write: (...request) => store.write(...request).finally(() => time.sleep(replyMs.shift() ?? 0)),
    };
  };
  const backends = [{ ...faulty(backend), open }];
  const locker = createLocker({ backends, maxValidityMs: 60_000, system: time.process() });
  expect(await stage.wait(locker.tryAcquire("key"))).toHaveProperty("token");
});

test("a dead server doesn't keep a call from waiting for a slow connection", async () => {
  const stage = createStage();
  await startedClient(stage);
  const [fast, slow, dead] = stage.memoryBackends.map((each) => faulty(each));
  dead?.kill();
  const backends = [fast, slowToConnect(stage, slow as Backend, 3_000), dead] as Backend[];
  const locker = createLocker({ backends, maxValidityMs: 60_000, system: stage.time.process() });
  expect(await stage.wait(locker.tryAcquire("key"))).toHaveProperty("token");
});

test("nor does it wait for a frozen server that the quorum doesn't need", async () => {
  const stage = createStage();
  await startedClient(stage);
  const [fast, slow, frozen] = stage.memoryBackends.map((each) => faulty(each));
  frozen?.hang();
  const backends = [fast, slowToConnect(stage, slow as Backend, 3_000), frozen] as Backend[];
  const locker = createLocker({ backends, maxValidityMs: 60_000, system: stage.time.process() });
  const trying = tryWithDetails(locker, "key");
  expect(await stage.lasting(trying)).toBeLessThan(3_500);
  expect(await trying).toHaveProperty("token");
});

test.for([
  ["opened during the attempt gets another attempt", 500, "granted"],
  ["was already open gets one too, as after any pause", -500, "granted"],
] as const)("a grant that is too late to count, on a connection that %s", async ([, opensInMs, outcome]) => {
  const stage = createStage({ n: 1 });
  await startedClient(stage);
  const { time } = stage;
  const process = time.process();
  const link = faulty(stage.memoryBackends[0] as Backend, {
    sleep: time.sleep,
    random: time.random,
    receive: () => process.awake(),
  });
  link.setDelay({ toMs: [0, 0], backMs: [10, 10] });
  const openAtMs = time.trueMs() + opensInMs;
  const state = (): ConnectionState => {
    const forMs = Math.max(0, time.trueMs() - openAtMs);
    return { kind: "open", forMs };
  };
  const connectivity = { state, connect: () => undefined };
  const backends: Backend[] = [
    { ...link, open: (deployment) => ({ ...link.open(deployment), connectivity }) },
  ];
  const locker = createLocker({ backends, maxValidityMs: 60_000, system: process });

  const locking = locker.withLock("key", { waitMs: 0 }, () => "granted");
  // The read has been answered, and the reply to the write is on its way.
  await time.advance(15);
  process.stall(2_100);
  expect(await stage.wait(locking.catch(({ code }) => code))).toBe(outcome);
});

test.for([50, 2_500])("a first dial doesn't count against a wait of %i ms", async (waitMs) => {
  const { stage, locker } = await lockerWith([9_000, 9_000, 9_000]);
  const acquiring = locker.acquire("key", { waitMs });
  expect(await stage.lasting(acquiring)).toBeCloseTo(9_000, -3);
  expect(await acquiring).toHaveProperty("token");
});

test("nor does the setup of new servers", async () => {
  const stage = createStage();
  const { locker, links } = stage.client({ ttlMs: 10_000 });
  for (const link of links) link.setDelay({ toMs: [150, 150], backMs: [150, 150] });
  const acquiring = locker.acquire("key", { waitMs: 1 });
  expect(await stage.lasting(acquiring)).toBeGreaterThan(1_100);
  expect(await acquiring).toHaveProperty("token");
});

test("after a first dial, the call still has its whole wait for a holder", async () => {
  const { stage, locker } = await lockerWith([3_000, 3_000, 3_000]);
  await stage.wait(stage.client().locker.acquire("key"));
  const acquiring = locker.acquire("key", { waitMs: 2_000 });
  expect(await stage.lasting(acquiring)).toBeCloseTo(5_000, -3);
  await expect(acquiring).rejects.toMatchObject({ code: "LOCK_HELD" });
});

test("once the first dials have failed, a short wait ends on time", async () => {
  const { stage, locker } = await lockerWith([NEVER, NEVER, NEVER]);
  expect(await stage.lasting(locker.acquire("key", { waitMs: 200 }))).toBeCloseTo(CONNECT_TIMEOUT_MS, -3);
  expect(await stage.lasting(locker.acquire("key", { waitMs: 200 }))).toBeLessThanOrEqual(301);
});

test("servers that are connected, but never answer a new locker, cost a short wait one second", async () => {
  const stage = createStage();
  const { locker, links } = stage.client({ ttlMs: 10_000 });
  for (const link of links) link.hang();
  expect(await stage.lasting(locker.acquire("key", { waitMs: 200 }))).toBeLessThanOrEqual(1_300);
});

test("servers that reject a new locker's only key don't prolong its wait", async () => {
  const stage = createStage();
  const { locker, links } = stage.client({ ttlMs: 10_000 });
  for (const link of links)
    link.refuse(new BackendError("BACKEND_WRONG_TYPE", { backend: link.name, detail: "a list" }));
  expect(await stage.lasting(locker.acquire("key", { waitMs: 200 }))).toBeLessThanOrEqual(300);
});

test("an abort and close() end the wait at once", async () => {
  const { stage, locker } = await lockerWith([NEVER, NEVER, NEVER]);
  const abort = new AbortController();
  const calls = [tryWithDetails(locker, "a", { signal: abort.signal }), locker.admin.inspect("b")] as const;
  for (const call of calls) call.catch(() => undefined);
  await stage.time.advance(2_000);
  abort.abort();
  expect(await stage.lasting(calls[0])).toBeLessThan(10);
  void locker.close();
  expect(await stage.lasting(calls[1])).toBeLessThan(10);
});

test.for([
  ["inspect", [3_000, 3_000, 3_500], 3_500],
  ["inspect", [0, 0, NEVER], 1_000],
  ["checkHealth", [0, 0, 6_000], 6_000],
] as const)("%s with connections that take %j ms takes %i ms", async ([call, connectMs, ms]) => {
  const { stage, locker } = await lockerWith(connectMs);
  expect(await stage.lasting(locker.admin[call]("key"))).toBeCloseTo(ms, -2);
});

test("a slow connection is explained after a second, and only one that fails is reported as an error", async () => {
  const { stage, locker, heard } = await lockerWith([0, 3_000, NEVER]);
  const trying = tryWithDetails(locker, "key");
  await stage.time.advance(900);
  expect(heard).toEqual([]);
  await stage.wait(trying);
  const [, second, third] = stage.memoryBackends.map(({ name }) => name);
  const warnings = [second, third].map(
    (name) => `waiting to connect to ${name}: the login has not finished yet`,
  );
  expect(heard).toEqual(warnings);
  await stage.time.advance(CONNECT_TIMEOUT_MS);
  expect(heard).toEqual([
    ...warnings,
    expect.stringContaining(`${third} is not granting locks`),
    `failed: ${third}`,
  ]);
});

test("a long wait doesn't blame servers that are only slow to reconnect", async () => {
  const stage = createStage();
  const { locker, links, events } = await startedClient(stage);
  for (const link of links)
    link.refuse(notConnectedFault(link.name, undefined, "still waiting for the login"));
  const ended = stage.time.sleep(5_000).then((): undefined => {
    for (const link of links) link.refuse(undefined);
  });
  const dial = { kind: "dialing", forMs: 1, waitingFor: "the login", isPresumedDown: false, ended } as const;
  for (const endpoint of internalsOf(locker).context.endpoints) {
    const state = vi.spyOn(endpoint, "connection").mockReturnValue(dial);
    void ended.then(() => state.mockRestore());
  }

  await stage.wait(locker.acquire("key", { waitMs: 60_000 }));
  expect(events("warning")).toEqual([]);
});
