/** A callback that blocks the event loop past its lease loses it, and is told why. */
import { expect, test } from "vitest";
import { createLocker, type LeaseLostError } from "../../../../../src/index.js";
import { memory } from "../../../../../src/backends/memory.js";
import { startedStage, type ClientOptions } from "../stage.js";

const DEFAULTS = { ttlMs: 10_000, maxValidityMs: 30_000 };
const MOVE = "Move blocking work to a worker thread or a child process";

/** Resolves to the call's error, if any. The callback blocks for each of `blocksMs` in turn. */
async function block(options: ClientOptions, blocksMs: readonly number[], afterMs = 0) {
  const { stage, locker, process, events } = await startedStage({ ...DEFAULTS, ...options });
  const running = locker.withLock("k", async () => {
    await stage.time.sleep(afterMs);
    for (const ms of blocksMs) {
      process.stall(ms);
      await stage.time.sleep(ms + 1);
    }
  });
  const error = await stage.wait(running.catch((thrown: unknown) => thrown as LeaseLostError));
  return { error: error ?? undefined, warnings: events("warning") };
}

test.each([
  [200, 500],
  [1_000, 1_000],
  [10_000, 12_000],
])("with a TTL of %i ms, a block of %i ms is reported, and raising ttlMs helps", async (ttlMs, ms) => {
  const { error, warnings } = await block({ ttlMs }, [ms]);
  expect(error).toMatchObject({ code: "LEASE_LOST", returned: true, outage: undefined });
  expect(error?.blockedMs).toBeGreaterThanOrEqual(ms - 250);
  expect(error?.blockedMs).toBeLessThanOrEqual(ms + 1);

  const advice = new RegExp(
    `event loop was blocked .* for at least \\d.*${MOVE}, or set ttlMs to at least (\\d+)`,
  );
  expect(error?.message).toMatch(/event loop was blocked .* for at least \d/);
  expect(warnings).toMatchObject([
    { code: "EVENT_LOOP_BLOCKED", key: "k", message: expect.stringMatching(advice) },
  ]);

  // The worst moment for a block is just before a renewal.
  const neededMs = Number(advice.exec(warnings[0]?.message ?? "")?.[1]);
  expect(await block({ ttlMs: neededMs }, [ms], 0.27 * neededMs)).toEqual({ error: undefined, warnings: [] });
});

test.each([
  [10_000, 20_000],
  [3_600_000, 45_000],
])(
  "with a TTL of %i ms, a block of %i ms is reported, and is too long for any TTL to help",
  async (ttlMs, ms) => {
    const { error, warnings } = await block({ ttlMs }, [ms]);
    expect(error).toMatchObject({ code: "LEASE_LOST", returned: true, outage: undefined });
    expect(error?.blockedMs).toBeGreaterThanOrEqual(ms - 250);
    expect(error?.blockedMs).toBeLessThanOrEqual(ms + 1);

    const advice = new RegExp(`event loop was blocked .* for at least \\d.*${MOVE}$`);
    expect(error?.message).toMatch(/event loop was blocked .* for at least \d/);
    expect(warnings).toMatchObject([
      { code: "EVENT_LOOP_BLOCKED", key: "k", message: expect.stringMatching(advice) },
    ]);
  },
);

test("blocks that the lease survives cause neither an error nor a warning", async () => {
  expect(await block({}, [3_000, 3_000, 3_000, 3_000])).toEqual({ error: undefined, warnings: [] });
});

test("an outage isn't blamed on blocks that came before the last renewal", async () => {
  const { stage, locker, process, links } = await startedStage(DEFAULTS);
  const running = locker.withLock("k", async () => {
    process.stall(6_000);
    await stage.time.sleep(7_000);
    for (const link of links) link.kill();
    await stage.time.sleep(20_000);
  });
  expect(await stage.error(running)).toMatchObject({ blockedMs: undefined, outage: expect.any(String) });
});

test("a block doesn't hide an outage", async () => {
  const { stage, locker, process, links } = await startedStage(DEFAULTS);
  const running = locker.withLock("k", async () => {
    for (const link of links) link.kill();
    process.stall(6_000);
    await stage.time.sleep(20_000);
  });
  expect((await stage.error(running)).message).toMatch(
    /failed \(connection refused\), and the event loop was blocked/,
  );
});

test("the late release of a lease that isn't renewed reports the block", async () => {
  const { stage, locker, process, events } = await startedStage(DEFAULTS);
  const lease = await stage.wait(locker.acquire("k", { keepAlive: false }));
  process.stall(12_000);
  await stage.time.advance(12_001);
  await stage.wait(lease.release());
  expect(events("warning").map(({ code }) => code)).toEqual(["EVENT_LOOP_BLOCKED", "LOST_BEFORE_RELEASE"]);
});

test("a block is still the cause if the renewal that follows it comes too late", async () => {
  const { stage, locker, process, links } = await startedStage(DEFAULTS);
  const running = locker.withLock("k", async () => {
    for (const link of links) link.setDelay({ toMs: [400, 400], backMs: [400, 400] });
    process.stall(9_400);
    await stage.time.sleep(12_000);
  });
  expect((await stage.error(running)).message).toContain("the event loop was blocked");
});

test("a real block is reported before any timer has run, even if the callback throws its own error", async () => {
  await using locker = createLocker({ backends: [memory()], ttlMs: 300 });
  const warnings: string[] = [];
  locker.on("warning", ({ message }) => warnings.push(message));

  const running = locker.withLock("k", () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600);
    throw new Error("its own");
  });
  await expect(running).rejects.toThrow("its own");
  expect(warnings).toEqual([expect.stringContaining(MOVE)]);
});
