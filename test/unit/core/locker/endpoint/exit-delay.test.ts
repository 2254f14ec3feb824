/**
 * When a process may exit. `stores/every/exit.ts` runs real processes, and `api/slow/leftovers.test.ts`
 * checks every call.
 */
import { expect, test } from "vitest";
import { createLocker } from "../../../../../src/index.js";
import { EXIT_DELAY_MS } from "../../../../../src/core/locker/endpoint/exit-delay.js";
import { faulty } from "../../../../../src/testing/index.js";
import { watchLife } from "../../../../tools/watch-life.js";
import { createStage } from "../stage.js";

const STEP_MS = 10;
const NOWHERE = [undefined, undefined, undefined];

async function setUp() {
  const stage = createStage();
  const { time } = stage;
  const links = stage.memoryBackends.map((backend) => faulty(backend, time));
  const system = time.process();
  const isKeptAlive = watchLife(system);
  const locker = createLocker({
    backends: links,
    system,
    ttlMs: 30_000,
    maxValidityMs: 60_000,
    fanOut: "all",
  });
  locker.on("warning", () => undefined);
  await stage.wait(locker.withLock("first", () => undefined));

  /** Resolves to how long the process stays alive from now on. */
  async function exitsAfterMs(): Promise<number> {
    let ms = 0;
    for (await time.advance(0); isKeptAlive() && ms < 20_000; ms += STEP_MS) await time.advance(STEP_MS);
    return ms;
  }
  await exitsAfterMs();
  return { ...stage, locker, exitsAfterMs, minority: links[2] ?? expect.fail("no third backend") };
}

const delayed = (ms: number) => ({ toMs: [ms, ms], backMs: [ms, ms] }) as const;

test("a process may exit as soon as every backend has answered its release", async () => {
  const { locker, wait, exitsAfterMs } = await setUp();
  await wait(locker.withLock("key", () => undefined));
  expect(await exitsAfterMs()).toBe(0);
});

test("a lease keeps the process alive until it ends", async () => {
  const { locker, wait, exitsAfterMs } = await setUp();
  const lease = await wait(locker.acquire("key", { ttlMs: 10_000, keepAlive: false }));
  expect(await exitsAfterMs()).toBeGreaterThan(9_000);
  await wait(lease.release());
  expect(await exitsAfterMs()).toBe(0);
});

test("the exit waits for the release to a slow backend", async () => {
  const { locker, minority, wait, owners, exitsAfterMs } = await setUp();
  const lease = await wait(locker.acquire("key"));
  minority.setDelay(delayed(900));
  await wait(lease.release());
  await exitsAfterMs();
  expect(await owners("key")).toEqual(NOWHERE);
});

test("the exit waits for as long as a slow backend keeps replying", async () => {
  const { locker, minority, wait, owners, exitsAfterMs } = await setUp();
  // The release overtakes the acquire, so it must be sent again once the grant has arrived.
  minority.setDelay({ toMs: [1_500, 1_500], backMs: [0, 0] });
  const lease = await wait(locker.acquire("key"));
  minority.setDelay(delayed(0));
  await wait(lease.release());
  minority.setDelay({ toMs: [1_500, 1_500], backMs: [0, 0] });
  expect(await exitsAfterMs()).toBeGreaterThan(2_900);
  expect(await owners("key")).toEqual(NOWHERE);
});

test("the exit waits for a release to be retried", async () => {
  const { locker, minority, time, wait, owners, exitsAfterMs } = await setUp();
  const lease = await wait(locker.acquire("key"));
  minority.kill();
  await wait(lease.release());
  void time.sleep(500).then(() => minority.revive());
  await exitsAfterMs();
  expect(await owners("key")).toEqual(NOWHERE);
});

test.for(["hang", "kill"] as const)("after %s(), a backend only delays the exit briefly", async (fault) => {
  const { locker, minority, wait, exitsAfterMs } = await setUp();
  const lease = await wait(locker.acquire("key"));
  minority[fault]();
  await wait(lease.release());
  const ms = await exitsAfterMs();
  expect(ms).toBeGreaterThanOrEqual(EXIT_DELAY_MS);
  expect(ms).toBeLessThan(EXIT_DELAY_MS + 500);
});

test("a closed locker doesn't delay the exit", async () => {
  const { locker, minority, wait, exitsAfterMs } = await setUp();
  await wait(locker.acquire("kept"));
  const lease = await wait(locker.acquire("key"));
  minority.kill();
  await wait(lease.release());
  await wait(locker.close());
  expect(await exitsAfterMs()).toBe(0);
});
