/** A call that needs several locks never starts with one that has expired while it waited for the others. */
import { expect, test } from "vitest";
import type { Locker } from "../../../../src/index.js";
import { createStage, startedClient, type Stage } from "../locker/stage.js";

const OPTIONS = { ttlMs: 500, waitMs: 10_000 };
type Job = (lease: { assertHeld(): void }) => unknown;

interface Situation {
  /** Keeps the call from its last part for 400 ms. */
  block(other: Locker, work: () => Promise<void>): Promise<unknown>;
  call(locker: Locker, job: Job): Promise<unknown>;
}

const read = (other: Locker, work: () => Promise<void>) => other.readWriteLock("k").withRead(work);
const SITUATIONS: Record<string, Situation> = {
  "a writer": { block: read, call: (locker, job) => locker.readWriteLock("k").withWrite(OPTIONS, job) },
  // The plain lock lasts, so that only its slots expire.
  "a writer that has borrowed its plain lock": {
    block: read,
    call: (locker, job) =>
      locker.withLock("k", { ttlMs: 60_000, reentrant: true }, () =>
        locker.readWriteLock("k").withWrite({ ...OPTIONS, reentrant: true }, job),
      ),
  },
  "a list of keys": {
    block: (other, work) => other.withLock("b", work),
    call: (locker, job) => locker.withLock(["a", "b"], OPTIONS, job),
  },
};

async function distantClient(stage: Stage, oneWayMs: number) {
  const client = await startedClient(stage);
  for (const link of client.links)
    link.setDelay({ toMs: [oneWayMs, oneWayMs], backMs: [oneWayMs, oneWayMs] });
  return client;
}

test.for(Object.entries(SITUATIONS))(
  "%s starts over if its process stalls until an earlier part has expired",
  async ([, situation]) => {
    for (let stallAtMs = 10; stallAtMs < 400; stallAtMs += 20) {
      const stage = createStage({ n: 1 });
      const [other, { locker, process }] = [await distantClient(stage, 1), await distantClient(stage, 20)];
      void situation.block(other.locker, () => stage.time.sleep(400));
      await stage.time.advance(10);

      const running = situation.call(locker, (lease) => (lease.assertHeld(), "ran"));
      await stage.time.advance(stallAtMs);
      process.stall(520);
      expect(await stage.wait(running), `a stall after ${stallAtMs} ms`).toBe("ran");
    }
  },
);

test("a writer starts over if only its plain lock is lost while it waits for a reader", async () => {
  const stage = createStage({ n: 1 });
  const [other, { locker }] = [await distantClient(stage, 1), await distantClient(stage, 1)];
  const steps: string[] = [];
  void read(other.locker, () => stage.time.sleep(600));
  await stage.time.advance(10);
  const writing = locker.readWriteLock("k").withWrite(OPTIONS, () => steps.push("the writer starts"));

  await stage.time.advance(50);
  await stage.session(0).forceRelease("k");
  await stage.wait(
    other.locker.withLock("k", () => stage.time.sleep(2_000).then(() => steps.push("plain ends"))),
  );
  await stage.wait(writing);
  expect(steps).toEqual(["plain ends", "the writer starts"]);
});
