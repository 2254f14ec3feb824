/** A sample of `traffic.nightly.test.ts`, and traffic that needs another yardstick than an ideal queue. */
import { expect, test } from "vitest";
import { createStage, startedClient } from "../unit/core/locker/stage.js";
import { expectToKeepUp, figuresOf, play } from "./traffic/keeps-up.js";
import { arrivals, WORKLOADS, type Workload } from "./traffic/workloads.js";

test.each([
  ["one key", 3],
  ["8 permits with brief holds", 12],
  ["50 permits", 3],
  ["3 of 100 keys", 3],
  ["1% writes with brief holds", 3],
] as const)("keeps up with an ideal queue: %s, on %i hosts", (name, hosts) =>
  expectToKeepUp(WORKLOADS[name], 0.85, { hosts, servers: 1, roundTripMs: 5, isPolled: false }),
);

test("200 transfers from one account take few requests each", async () => {
  const workload = { ...WORKLOADS["transfers from one account"], holdMs: 2 };
  const calls = arrivals(workload, Infinity, 0, 1);
  const { waits, requests } = await play(workload, calls, {
    hosts: 1,
    servers: 1,
    roundTripMs: 1,
    isPolled: false,
  });
  expect(waits.size).toBe(200);
  expect(requests / 200).toBeLessThanOrEqual(10);
});

test("a transfer between two busy accounts doesn't spend its wait on giving way", async () => {
  const stage = createStage({ n: 1 });
  const { time } = stage;
  const { locker } = await startedClient(stage);
  for (const key of ["a", "b"]) {
    const worker = await startedClient(stage, { waitMs: 60_000 });
    const work = (): Promise<void> =>
      worker.locker.withLock(key, () => time.sleep(150 + 300 * time.random())).then(work);
    void work();
  }

  let refused = 0;
  for (let i = 0; i < 20; i++) {
    await time.advance(600);
    await stage.wait(locker.withLock(["a", "b"], { waitMs: 1_000 }, () => undefined).catch(() => refused++));
  }
  expect(refused).toBeLessThanOrEqual(2);
});

test("without a wait queue, waiting is as quick as a loop of tries", { tags: ["nightly"] }, async () => {
  const waiting = { ...WORKLOADS["one key"], holdMs: 50, calls: 600 };
  const trying: Workload = {
    ...waiting,
    async lock(locker, _, job, time) {
      while ((await locker.tryWithLock("hot", job)) === undefined) await time.sleep(25 + 50 * time.random());
    },
  };
  const calls = arrivals(waiting, 0.8, 0, 1);
  const medianMs = async (workload: Workload): Promise<number> => {
    const { waits } = await play(workload, calls, { hosts: 10, servers: 1, roundTripMs: 1, isPolled: true });
    return figuresOf(calls, waits, workload.waitMs).medianMs;
  };
  expect(await medianMs(waiting)).toBeLessThanOrEqual(1.1 * (await medianMs(trying)));
});
