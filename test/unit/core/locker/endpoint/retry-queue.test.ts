import { expect, test } from "vitest";
import { BackendError } from "../../../../../src/core/errors/errors.js";
import { RetryQueue, type Delivery } from "../../../../../src/core/locker/endpoint/retry-queue.js";
import { after } from "../../../../../src/core/protocol/time.js";
import { createVirtualTime } from "../../../../../src/testing/index.js";
import { drain } from "../stage.js";

test("a reply from a slow backend doesn't repeat the releases that are still in its backlog", async () => {
  const time = createVirtualTime({ seed: 1, drain });
  const system = time.process();
  const answers: ((reply: unknown) => void)[] = [];
  const queue = new RetryQueue(system, { call: (_, onReply) => void answers.push(onReply) });
  const request: Delivery["request"] = (session) => session.release("key", "owner");
  for (const id of ["a", "b", "c"])
    void queue.add({ id, request, until: after(system.now(), 10_000) }, false);

  answers[0]?.("released");
  await time.advance(2_000);
  expect(answers).toHaveLength(3);
});

test("a release is repeated at least once a second until its lock has expired, and never afterwards", async () => {
  const time = createVirtualTime({ seed: 1, drain });
  const system = time.process();
  const sentAtMs: number[] = [];
  const fault = new BackendError("BACKEND_NOT_CONNECTED", { backend: "a", detail: "refused" });
  const queue = new RetryQueue(system, {
    call: (_, __, onFault) => (sentAtMs.push(time.trueMs()), onFault(fault)),
  });
  const request: Delivery["request"] = (session) => session.release("key", "owner");
  void queue.add({ id: "a", request, until: after(system.now(), 10_000) }, false);

  await time.advance(600_000);
  expect(sentAtMs.at(-1)).toBeGreaterThanOrEqual(9_000);
  expect(sentAtMs.at(-1)).toBeLessThan(10_000);
  expect(queue.isEmpty).toBe(true);
});
