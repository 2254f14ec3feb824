/** A call may only report its key as held, or skip its job, if a quorum has replied. */
import { assert, describe, expect, test } from "vitest";
import { QuarantinedError, type Locker, type QuorumLockError } from "../../../../../src/index.js";
import { createStage, startedClient, type Client, type Stage } from "../stage.js";

const job = (): string => "ran";
type Call = (locker: Locker, waitMs: number) => Promise<unknown>;

/** Each resolves to "skipped" or rejects with `LOCK_HELD` if it finds the lock held. */
const CALLS: Readonly<Record<string, Call>> = {
  withLock: (locker, waitMs) => locker.withLock("k", { waitMs }, job),
  tryWithLock: (locker) => locker.tryWithLock("k", job).then((ran) => ran?.result ?? "skipped"),
  "several keys": (locker, waitMs) => locker.withLock(["k", "l"], { waitMs }, job),
  semaphore: (locker, waitMs) => locker.semaphore("k", { permits: 1 }).withPermit({ waitMs }, job),
  reader: (locker, waitMs) => locker.readWriteLock("k").withRead({ waitMs }, job),
  writer: (locker, waitMs) => locker.readWriteLock("k").withWrite({ waitMs }, job),
};

const codeOf = (call: Promise<unknown>): Promise<unknown> => call.catch(({ code }: QuorumLockError) => code);

async function twoHosts(): Promise<{ readonly stage: Stage; readonly hosts: readonly [Client, Client] }> {
  const stage = createStage();
  const hosts = [await startedClient(stage), await startedClient(stage)] as const;
  for (const { links } of hosts) for (const link of links) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
  return { stage, hosts };
}

function loseQuorum({ links: [first, second] }: Client): void {
  first?.kill();
  second?.hang();
}

describe.each(Object.entries(CALLS))("%s", (_name, call) => {
  test.each([0, 20, 3_000])("reports an outage on a free key, with a wait of %i ms", async (waitMs) => {
    const { stage, hosts } = await twoHosts();
    hosts.forEach(loseQuorum);
    // The last server grants one hopeless attempt and refuses the others. The later calls queue behind the
    // patient ones.
    for (const { locker } of hosts) void codeOf(call(locker, 10_000));
    const calls = [...hosts, ...hosts].map(({ locker }) => codeOf(call(locker, waitMs)));
    expect(await stage.wait(Promise.all(calls))).toEqual(calls.map(() => "NO_QUORUM"));
  });
});

test("a lock is still reported as held if one server is down, and the second refusal is slow", async () => {
  const { stage, hosts } = await twoHosts();
  const [holder, { locker, links }] = hosts;
  await stage.wait(holder.locker.acquire("k", { ttlMs: 30_000, keepAlive: false }));
  links[0]?.kill();
  links[1]?.setDelay({ toMs: [200, 200], backMs: [200, 200] });
  expect(await stage.wait(locker.tryWithLock("k", { ttlMs: 30_000 }, job))).toBeUndefined();
});

test.each(["withLock", "reader"])(
  "a %s that queues behind a call learns from its first attempt",
  async (name) => {
    const { stage, hosts } = await twoHosts();
    const [holder, { locker, links }] = hosts;
    const call = CALLS[name] as Call;
    const hold = (): Promise<void> => stage.time.sleep(20_000);
    void holder.locker.readWriteLock("k").withWrite(hold);
    await stage.time.advance(100);
    for (const link of links) link.setDelay({ toMs: [10, 10], backMs: [10, 10] });

    void codeOf(call(locker, 10_000));
    const behind = codeOf(call(locker, 5));
    expect(await stage.lasting(behind)).toBeLessThan(250);
    expect(await behind).toBe("LOCK_HELD");
  },
);

test("overlapping calls stop passing on a refusal from before an outage", async () => {
  const { stage, hosts } = await twoHosts();
  const [holder, waiter] = hosts;
  await stage.wait(holder.locker.acquire("k", { ttlMs: 30_000, keepAlive: false }));
  async function callFor(ms: number): Promise<readonly Promise<unknown>[]> {
    const calls = [];
    for (let atMs = 0; atMs < ms; atMs += 50) {
      calls.push(codeOf(waiter.locker.acquire("k", { waitMs: 500, ttlMs: 30_000, keepAlive: false })));
      await stage.time.advance(50);
    }
    return calls;
  }

  const [before] = await callFor(1_000);
  loseQuorum(waiter);
  void (await callFor(2_500));
  const during = await stage.wait(Promise.all(await callFor(1_000)));
  expect([await before, ...new Set(during)]).toEqual(["LOCK_HELD", "NO_QUORUM"]);
});

test("a reader reports a writer if the reader before it only waits behind other writers of its process", async () => {
  const { stage, hosts } = await twoHosts();
  const lock = hosts[0].locker.readWriteLock("k");
  for (let i = 0; i < 3; i++, await stage.time.advance(100))
    void codeOf(lock.withWrite({ waitMs: 10_000 }, () => stage.time.sleep(20_000)));
  // With other callers waiting, this one goes straight to the gate.
  for (let i = 0; i < 2; i++) void codeOf(lock.withRead({ waitMs: 10_000 }, job));
  await stage.time.advance(100);
  expect(await stage.wait(codeOf(lock.withRead({ waitMs: 500 }, job)))).toBe("LOCK_HELD");
});

test.each([
  ["is healthy", [1, 2]],
  ["has restarted first", [0, 1, 2]],
  ["has restarted second", [1, 0, 2]],
  ["hangs", [1, 2]],
])("a quarantine's countdown is right if the furthest server %s", async (state, restarts) => {
  const stage = createStage();
  const { locker, links } = await startedClient(stage, { maxValidityMs: 30_000 });
  links[0]?.setDelay({ toMs: [3, 3], backMs: [3, 3] });
  for (const index of restarts) {
    await stage.time.advance(10_000);
    stage.memoryBackends[index]?.restart("lost");
    await stage.wait(codeOf(locker.withLock("k", { waitMs: 1_000 }, job)));
  }
  if (state === "hangs") links[0]?.hang();

  const error = await stage.error(locker.withLock("k", { waitMs: 3_000 }, job));
  const pauseMs = await stage.lasting(locker.withLock("k", { waitMs: 60_000 }, job));
  assert(error instanceof QuarantinedError);
  // The attempt that is under way when the quarantine ends may still wait for the hung server.
  expect(Math.abs(pauseMs - Number(error.retryAfterMs))).toBeLessThan(1_000);
});
