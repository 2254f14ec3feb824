import { expect, test } from "vitest";
import { RolledBackError, StaleTokenError } from "../../../../src/core/errors/errors.js";
import { OldSnapshotError, refuseEndedOrStale, reported } from "../../../../src/guard/shared/rejection.js";
import { loseLease } from "../../../../src/testing/index.js";
import { watchedLocker } from "../../../integration/guards/ended-lease.js";

test("a rejection that passes through two guards is reported once", async () => {
  const { locker, rejections } = watchedLocker();
  const lease = await locker.acquire("k");
  reported(lease, reported(lease, new StaleTokenError("k", { token: 33, highest: 34 })));
  expect(rejections).toMatchObject([{ key: "k", code: "STALE_TOKEN", highest: 34 }]);
});

test("under a valid lease, a rollback only counts as a rejection if the snapshot was too old", async () => {
  const { locker, rejections } = watchedLocker();
  const lease = await locker.acquire("k");
  reported(lease, new RolledBackError("k", { why: "its connection failed" }, undefined));
  expect(rejections).toEqual([]);
  reported(lease, new OldSnapshotError("k", { why: "its snapshot is old" }, undefined));
  expect(rejections).toMatchObject([{ key: "k", code: "ROLLED_BACK" }]);
});

test("a lease that has ended is refused even if the mark can't be read", async () => {
  const lease = await watchedLocker().locker.acquire("k");
  await loseLease(lease);
  const outcome = refuseEndedOrStale(lease, "k", () => Promise.reject(new Error("the server is down")));
  await expect(outcome).rejects.toMatchObject({ code: "ROLLED_BACK" });
});
