import { expect, test } from "vitest";
import { leaseClock } from "../../../../../src/core/locker/renewal-worker/worker-extender.js";
import { LeaseTable } from "../../../../../src/core/locker/renewal-worker/lease-table.js";
import { processSystem } from "../../../../../src/core/locker/time/system.js";
import { instant } from "../../../../../src/core/protocol/time.js";

test("the renewal worker's clock is never ahead of the main thread's, and gets closer with each check-in", () => {
  const table = new LeaseTable();
  let own = 0;
  const clock = leaseClock(table, { ...processSystem, now: () => instant(own) });
  // The threads began at different times, and this one took 80 ms to start.
  const leasesAt = (): number => own + 5_000;
  table.aliveAt = instant(leasesAt());
  own += 80;
  expect(clock.now()).toBe(leasesAt() - 80);
  own += 1_000;
  expect(clock.nowIncludingSuspend()).toBe(leasesAt() - 80);
  table.aliveAt = instant(leasesAt());
  own += 20;
  expect(clock.now()).toBe(leasesAt() - 20);
  own += 500;
  expect(clock.now()).toBe(leasesAt() - 20);
});
