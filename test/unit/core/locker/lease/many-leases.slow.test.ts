/** A locker with many leases: which extensions it sends and which timers it starts, in virtual time. */
import { describe, expect, test } from "vitest";
import { memory } from "../../../../../src/backends/memory.js";
import { BackendError } from "../../../../../src/core/errors/errors.js";
import { MAX_UNANSWERED } from "../../../../../src/core/locker/lease/renewer.js";
import type { System, Timer } from "../../../../../src/core/protocol/time.js";
import type { FastPath } from "../../../../../src/core/store/store.js";
import { createLocker, type Backend, type Lease } from "../../../../../src/index.js";
import { createVirtualTime } from "../../../../../src/testing/index.js";
import { drain } from "../stage.js";

/** How long extensions take from now on, and whether they fail. */
interface Answers {
  afterMs: number;
  fail: boolean;
}

async function setUp() {
  const time = createVirtualTime({ seed: 1, drain });
  const process = time.process();
  const timers = { running: new Set<Timer>(), started: 0 };
  const system: System = {
    ...process,
    startTimer(purpose, delayMs, run): Timer {
      const timer = process.startTimer(purpose, delayMs, () => timers.running.delete(timer) && run());
      timers.running.add(timer);
      timers.started++;
      return timer;
    },
    cancelTimer(timer): void {
      timers.running.delete(timer);
      process.cancelTimer(timer);
    },
  };

  const sent: { readonly key: string; readonly atMs: number }[] = [];
  const answers: Answers = { afterMs: 2, fail: false };
  const server = memory({ clock: time.backendClock() });
  const open: Backend["open"] = (deployment) => {
    const store = server.open(deployment);
    const fast = store.fast as FastPath;
    const extend: FastPath["extend"] = async (...args) => {
      const { afterMs, fail } = answers;
      sent.push({ key: args[0].key, atMs: time.trueMs() });
      await time.sleep(afterMs);
      if (fail) throw new BackendError("BACKEND_REFUSED", { backend: server.name, detail: "not now" });
      return fast.extend(...args);
    };
    return { ...store, fast: { ...fast, extend } };
  };
  const locker = createLocker({ backends: [{ ...server, open }], system });
  const wait = <T>(promise: Promise<T>): Promise<T> => time.until(promise, { limitMs: 60_000 });
  await wait(locker.withLock("(start)", () => undefined));

  const heldAtMs = new Map<string, number>();
  const lostAtMs = new Map<string, number>();
  locker.on("lost", ({ key }) => lostAtMs.set(key, time.trueMs()));
  async function hold(count: number, ttlMs: number, { keepAlive = true, gapMs = 0 } = {}): Promise<Lease[]> {
    const acquiring: Promise<Lease>[] = [];
    while (acquiring.length < count) {
      const key = `key-${heldAtMs.size}`;
      heldAtMs.set(key, time.trueMs());
      acquiring.push(locker.acquire(key, { ttlMs, keepAlive }));
      if (gapMs > 0) await time.advance(gapMs);
    }
    return wait(Promise.all(acquiring));
  }
  const release = (leases: readonly Lease[]) => wait(Promise.all(leases.map((lease) => lease.release())));
  const renewedKeys = (): ReadonlySet<string> => new Set(sent.map(({ key }) => key));
  return {
    time,
    process,
    locker,
    timers,
    sent,
    answers,
    heldAtMs,
    lostAtMs,
    hold,
    release,
    renewedKeys,
    wait,
  };
}

describe("a locker with a thousand leases", () => {
  test.each([true, false])("has one timer for all of them (keepAlive: %s)", async (keepAlive) => {
    const { time, timers, hold } = await setUp();
    await hold(1_000, 30_000, { keepAlive, gapMs: 0.1 });
    const before = timers.started;
    await time.advance(5_000);
    expect(timers.running.size).toBe(1);
    // It looks at the clock four times a second.
    expect(timers.started - before).toBeLessThanOrEqual(21);
  });

  test("extends each a third into its validity, never late, and early by the jitter and a bucket at most", async () => {
    const { time, sent, heldAtMs, hold, renewedKeys } = await setUp();
    const wholeMs = Number((await hold(1_000, 30_000, { gapMs: 3 })).at(-1)?.remainingMs) + 3;
    await time.advance(10_000);
    expect([renewedKeys().size, sent.length]).toEqual([1_000, 1_000]);
    for (const { key, atMs } of sent) {
      const afterMs = atMs - Number(heldAtMs.get(key));
      expect(afterMs).toBeLessThan(wholeMs / 3 + 2);
      expect(afterMs).toBeGreaterThan(wholeMs / 3 - wholeMs / 20 - 256);
    }
  });

  test.each([
    [10_000, 5],
    [3_000, 17],
  ])("with a TTL of %i ms, extends them in fewer than %i batches a second", async (ttlMs, most) => {
    const { time, sent, hold } = await setUp();
    await hold(1_000, ttlMs, { gapMs: 3 });
    await time.advance(17_000);
    expect(new Set(sent.map(({ atMs }) => Math.round(atMs))).size / 20).toBeLessThan(most);
  });

  test.each([120, 1_000])(
    "renews leases with a TTL of %i ms as reliably as those with 30 s",
    async (ttlMs) => {
      const { time, sent, lostAtMs, hold } = await setUp();
      await hold(10, ttlMs);
      await hold(10, 30_000);
      await time.advance(100 * ttlMs);
      expect(lostAtMs.size).toBe(0);
      const renewals = sent.filter(({ key }) => key === "key-0").length;
      expect(renewals).toBeGreaterThan(250);
      expect(renewals).toBeLessThan(400);
    },
  );

  test("keeps them all if a stall makes them due at once", async () => {
    const { time, process, lostAtMs, hold } = await setUp();
    await hold(1_000, 1_000);
    process.stall(500);
    await time.advance(2_000);
    expect(lostAtMs.size).toBe(0);
  });

  test("bounds the number of unanswered extensions, and continues as replies arrive", async () => {
    const { time, sent, answers, hold, renewedKeys } = await setUp();
    const leases = await hold(MAX_UNANSWERED + 500, 30_000);
    answers.afterMs = 1_900;
    await time.advance(10_050);
    expect(sent.length).toBe(MAX_UNANSWERED);
    await time.advance(3_000);
    expect(renewedKeys().size).toBe(leases.length);
  });

  test("ends leases on time even if their extension is still queued", async () => {
    const { time, answers, lostAtMs, hold } = await setUp();
    const leases = await hold(MAX_UNANSWERED + 500, 30_000);
    const endsAtMs = leases.map(({ remainingMs }) => time.trueMs() + remainingMs);
    answers.afterMs = 60_000;
    await time.advance(31_000);
    const earlyByMs = leases.map(({ key }, i) => Number(endsAtMs[i]) - Number(lostAtMs.get(key)));
    expect(earlyByMs.filter((ms) => !(ms > 0 && ms <= 50))).toEqual([]);
  });

  test.each([
    ["far off", 1_000, { afterMs: 2, fail: false }],
    ["in flight", 9_500, { afterMs: 1_000, fail: false }],
    ["failing", 12_000, { afterMs: 2, fail: true }],
  ])("goes idle once they are released, if their extensions were %s", async (_, atMs, given) => {
    const { time, timers, sent, answers, hold, release } = await setUp();
    const leases = await hold(1_000, 30_000);
    Object.assign(answers, given);
    await time.advance(atMs);
    const before = sent.length;
    expect(before > 0).toBe(atMs > 1_000);

    await release(leases);
    await time.advance(1_000);
    expect([timers.running.size, sent.length]).toEqual([0, before]);
  });

  test("retries a failed extension until the lease ends, without spinning", async () => {
    const { time, sent, answers, lostAtMs, hold } = await setUp();
    await hold(1, 10_000);
    answers.fail = true;
    await time.advance(11_000);
    expect(Number(lostAtMs.get("key-0")) - Number(sent.at(-1)?.atMs)).toBeLessThan(500);
    expect(sent.length).toBeGreaterThan(5);
    expect(sent.length).toBeLessThan(100);
  });

  test("leaves no timer when it closes, whatever is due, in flight or waiting", async () => {
    const { time, process, locker, timers, sent, hold, wait } = await setUp();
    await hold(1_000, 1_000);
    process.stall(500);
    await time.advance(500.5);
    await wait(locker.close());
    const before = sent.length;
    expect(timers.running.size).toBe(0);
    await time.advance(5_000);
    expect([timers.running.size, sent.length]).toEqual([0, before]);
  });
});

test.for([false, true])(
  "keeps renewing after a whole window of leases was released during their extensions (failing: %s)",
  async (fail) => {
    const { time, sent, answers, lostAtMs, hold, release } = await setUp();
    const leases = await hold(MAX_UNANSWERED, 3_000);
    Object.assign(answers, { afterMs: 500, fail });
    while (sent.length < leases.length) await time.advance(100);
    await release(leases);

    Object.assign(answers, { afterMs: 2, fail: false });
    await hold(1, 3_000);
    await time.advance(6_000);
    expect(lostAtMs.size).toBe(0);
  },
);
