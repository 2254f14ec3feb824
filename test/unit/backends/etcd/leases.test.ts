/** The lease that etcd's counters share. */
import { expect, onTestFinished, test, vi } from "vitest";
import type { EtcdConnection } from "../../../../src/backends/etcd/connection.ts";
import { isMemberDown } from "../../../../src/backends/etcd/faults.ts";
import { Leases } from "../../../../src/backends/etcd/leases.ts";
import { fakeClock } from "../fake-clock.ts";

const HOUR_MS = 3_600_000;

test("counters get a new lease after a suspend, during which only the wall clock advances", async () => {
  let grants = 0;
  const connection = { call: async () => ({ ID: String(++grants) }) } as unknown as EtcdConnection;
  const leases = new Leases(connection, 48 * HOUR_MS);
  expect([await leases.forCounter(0), await leases.forCounter(0)]).toEqual(["1", "1"]);

  const wallClock = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 50 * HOUR_MS);
  onTestFinished(() => wallClock.mockRestore());
  expect(await leases.forCounter(0)).toBe("2");
});

test.each([0, HOUR_MS, 30 * HOUR_MS])(
  "a shared lease outlasts the retention of every counter whose lock has %i ms left",
  async (lockMs) => {
    const advance = fakeClock();
    const endsAt: number[] = [];
    const leases = new Leases({} as EtcdConnection, 20 * HOUR_MS);
    vi.spyOn(leases, "grant").mockImplementation(async (ttlMs) =>
      String(endsAt.push(performance.now() + ttlMs) - 1),
    );

    // A lease is shared for a twentieth of the retention, counted from its grant.
    const given: string[] = [];
    for (const ms of [0, HOUR_MS / 2, HOUR_MS / 2, 1, 100 * HOUR_MS]) {
      advance(ms);
      const lease = await leases.forCounter(lockMs);
      expect(endsAt[Number(lease)]).toBeGreaterThanOrEqual(performance.now() + lockMs + 20 * HOUR_MS);
      given.push(lease);
    }
    expect(given).toEqual(["0", "0", "0", "1", "2"]);
  },
);

test("a waiter's estimate of a lease counts down, but never shows a restarted lease as expired", async () => {
  const call = vi.fn(async () => ({ TTL: "9" }));
  const leases = new Leases({ call } as unknown as EtcdConnection, HOUR_MS);
  const clock = vi.spyOn(performance, "now");
  onTestFinished(() => clock.mockRestore());
  const ends = [];
  for (const nowMs of [0, 4_000, 11_000]) {
    clock.mockReturnValue(nowMs);
    ends.push(await leases.estimatedEndOf("1"));
  }
  expect(ends).toEqual([10_000, 6_000, 10_000]);
  expect(call).toHaveBeenCalledTimes(2);
});

test("callers share a request for a lease's TTL, but only until it has been sent", async () => {
  const call = vi.fn(() => new Promise(() => undefined));
  const leases = new Leases({ call } as unknown as EtcdConnection, HOUR_MS);
  for (const requests of [1, 2]) {
    void Promise.all([leases.secondsLeft("1"), leases.endOf("1")]);
    await new Promise((resolve) => setImmediate(resolve));
    expect(call).toHaveBeenCalledTimes(requests);
  }
});

test("a lookup that etcd refuses because its disk is slow is repeated, and isn't taken for a broken connection", async () => {
  const behind = new Error(
    "14 UNAVAILABLE: etcdserver: request timed out, waiting for the applied index took too long",
  );
  const call = vi.fn(async () => ({ TTL: "9" })).mockRejectedValueOnce(behind);
  const leases = new Leases({ call } as unknown as EtcdConnection, HOUR_MS);
  expect(await leases.secondsLeft("1")).toBe(9);
  expect(isMemberDown(behind)).toBe(false);
});
