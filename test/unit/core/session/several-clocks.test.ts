/** Stores in which one host writes a lock, and another host with a different clock may judge its expiry. */
import { describe, expect, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { createLocker, type Backend } from "../../../../src/index.js";
import { createVirtualTime } from "../../../../src/testing/index.js";
import { changed } from "../../../support/vitest/changed.js";
import { drain } from "../locker/stage.js";

const SKEW_MS = 400;
const SEEDS = 50;

interface Variant {
  readonly isExtended: boolean;
  readonly hasFastPath: boolean;
}

const VARIANTS = [false, true].flatMap((isExtended) =>
  [false, true].map((hasFastPath) => ({ isExtended, hasFastPath })),
);

/** The first owner's lease expires at `endsMs`. The next owner, whose clock is ahead, wins at `nextMs`. */
async function handOverBetweenClocks(
  seed: number,
  { isExtended, hasFastPath }: Variant,
): Promise<[number, number]> {
  const time = createVirtualTime({ seed, drain });
  const aheadMs = time.random() * SKEW_MS;
  let machine = 0;
  const backends = [1, 2, 3].map((i): Backend => {
    const clock = time.backendClock();
    const store = memory({
      name: `b${i}`,
      clock: {
        nowMs: () => clock.nowMs() + machine * aheadMs,
        wallMicros: () => clock.wallMicros() + BigInt(Math.round(machine * aheadMs * 1_000)),
      },
    });
    const open: Backend["open"] = (deployment) =>
      changed(store.open(deployment), hasFastPath ? {} : { fast: undefined });
    return { ...store, open, capabilities: { ...store.capabilities, severalClocks: true } };
  });
  const options = { backends, ttlMs: 1_000, maxValidityMs: 1_000, clockSkewMs: SKEW_MS };
  const [first, next] = [0, 1].map(() => createLocker({ ...options, system: time.process() }));
  if (first === undefined || next === undefined) throw new Error("two lockers were made");
  const until = <T>(promise: Promise<T>): Promise<T> => time.until(promise, { limitMs: 100_000 });
  const lease = await until(first.acquire("job", { keepAlive: false }));
  if (isExtended) await until(time.sleep(500).then(() => lease.extend()));
  const endsMs = time.trueMs() + lease.remainingMs;
  machine = 1;
  await until(next.acquire("job"));
  return [endsMs, time.trueMs()];
}

describe("a lock that is judged by a clock that is ahead, by no more than the allowed skew", () => {
  test.each(VARIANTS)("outlasts its lease: %o", async (variant) => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const [endsMs, nextMs] = await handOverBetweenClocks(seed, variant);
      expect(nextMs, `seed ${seed}`).toBeGreaterThanOrEqual(endsMs);
    }
  });
});
