import { expect, test } from "vitest";
import { RetryQueue } from "../../../../../src/core/locker/endpoint/retry-queue.js";
import { after } from "../../../../../src/core/protocol/time.js";
import { createVirtualTime } from "../../../../../src/testing/index.js";
import { watchLife } from "../../../../support/watch-life.js";
import { drain } from "../stage.js";

function setUp() {
  const time = createVirtualTime({ seed: 1, drain });
  const system = time.process();
  const isKeptAlive = watchLife(system);
  return { time, isKeptAlive, queue: new RetryQueue(system), until: after(system.now(), 10_000) };
}

test("a reply from a slow backend doesn't repeat the releases that are still in its backlog", async () => {
  const { time, queue, until } = setUp();
  const answers: ((isDone: boolean) => void)[] = [];
  for (let i = 0; i < 3; i++) queue.add({ until, send: () => new Promise((answer) => answers.push(answer)) });
  await time.advance(100);

  answers[0]?.(true);
  queue.retrySoon();
  await time.advance(2_000);
  expect(answers).toHaveLength(3);
});

test("a release is repeated at least once a second until its lock has expired, and never afterwards", async () => {
  const { time, queue, until } = setUp();
  const sentAtMs: number[] = [];
  queue.add({ until, send: async () => (sentAtMs.push(time.trueMs()), false) });

  await time.advance(600_000);
  expect(sentAtMs.at(-1)).toBeGreaterThanOrEqual(9_000);
  expect(sentAtMs.at(-1)).toBeLessThan(10_000);
  expect(queue.isEmpty).toBe(true);
});

test("the process stays until a repeated release is acknowledged", async () => {
  const { time, queue, until, isKeptAlive } = setUp();
  queue.add({ until, send: () => time.sleep(300).then(() => true) });

  await time.advance(200);
  expect(isKeptAlive()).toBe(true);
  await time.advance(200);
  expect(isKeptAlive()).toBe(false);
});

test("a backend that hangs delays the exit by a second", async () => {
  const { time, queue, until, isKeptAlive } = setUp();
  queue.add({ until, send: () => new Promise(() => undefined) });

  await time.advance(1_100);
  expect(isKeptAlive()).toBe(false);
});

test("a backend that keeps failing only delays the exit for the first tries", async () => {
  const { time, queue, until, isKeptAlive } = setUp();
  queue.add({ until, send: () => time.sleep(300).then(() => false) });

  await time.advance(3_500);
  for (let i = 0; i < 20; i++) {
    await time.advance(100);
    expect(isKeptAlive()).toBe(false);
  }
});
