/** Which etcd lease a lock gets. */
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { LockLeases } from "../../../src/backends/etcd/lock-leases.js";

beforeEach(() => void vi.spyOn(performance, "now").mockReturnValue(0));
afterEach(() => void vi.restoreAllMocks());

function setUp() {
  const secondsLeft = new Map<string, number>();
  const leases = new LockLeases({
    async grant(ttlMs) {
      const lease = `${secondsLeft.size + 1}: ${ttlMs} ms`;
      secondsLeft.set(lease, ttlMs / 1_000 - 1);
      return lease;
    },
    secondsLeft: async (lease) => secondsLeft.get(lease) ?? 0,
  });
  return { leases, secondsLeft };
}

it("gives an occasional lock a lease of its own TTL", async () => {
  const { leases } = setUp();
  expect(await leases.lasting(9_500)).toBe("1: 10000 ms");
  vi.spyOn(performance, "now").mockReturnValue(1_000);
  expect(await leases.lasting(9_500)).toBe("2: 10000 ms");
});

it("lets locks with the same TTL share a lease that is a second longer", async () => {
  const { leases } = setUp();
  const given = await Promise.all([10_000, 10_000, 10_000, 5_000].map((ttlMs) => leases.lasting(ttlMs)));
  expect(given).toEqual(["1: 10000 ms", "2: 11000 ms", "2: 11000 ms", "3: 5000 ms"]);
});

it("doesn't reuse a lease that has run down while this host's clock stood still", async () => {
  const { leases, secondsLeft } = setUp();
  await leases.lasting(10_000);
  const shared = await leases.lasting(10_000);
  expect(await leases.lasting(10_000)).toBe(shared);
  secondsLeft.set(shared, 9);
  expect(await leases.lasting(10_000)).toBe("3: 11000 ms");
});
