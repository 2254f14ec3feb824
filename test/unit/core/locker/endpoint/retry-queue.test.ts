import { expect, test } from "vitest";
import { RetryQueue } from "../../../../../src/core/locker/endpoint/retry-queue.js";
import { after } from "../../../../../src/core/protocol/time.js";
import { createVirtualTime } from "../../../../../src/testing/index.js";
import { drain } from "../stage.js";

function setUp() {
  const time = createVirtualTime({ seed: 1, drain });
  const system = time.process();
  return { time, queue: new RetryQueue(system), until: after(system.now(), 10_000) };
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
