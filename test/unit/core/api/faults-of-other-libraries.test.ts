/** Faults that other lock libraries have or had, with their names in parentheses. */
import { expect, test } from "vitest";
import { createStage, startedClient, startedStage } from "../locker/stage.js";
import { tryWithDetails } from "../../../support/try-with-details.js";

// An even split (2 of 4, 1 of 2) never settles (redlock).
test.each([2, 4])("an even split of %i backends ends with one winner, who has all of them", async (n) => {
  const stage = createStage({ n });
  const [one, two] = [await startedClient(stage), await startedClient(stage)];
  // Each holds half of the backends.
  for (const [client, mine] of [
    [one, 0],
    [two, 1],
  ] as const) {
    client.links.forEach((link, i) => {
      const ms = Number(i % 2 !== mine) * 10;
      link.setDelay({ toMs: [ms, ms], backMs: [5, 5] });
    });
  }
  const startedAt = stage.time.trueMs();
  const both = await stage.wait(Promise.all([one, two].map(({ locker }) => tryWithDetails(locker, "key"))));
  expect(both.filter(({ acquired }) => acquired)).toHaveLength(1);
  expect(stage.time.trueMs() - startedAt).toBeLessThan(500);
  await stage.time.advance(20);
  const owners = await stage.owners("key");
  expect(new Set(owners).size).toBe(1);
  expect(owners).not.toContain(undefined);
});

// Two of three backends hung: acquire never settles (redlock, redis-semaphore).
test("acquire fails at the end of its wait when two of three backends hang, and names them", async () => {
  const { stage, locker, links } = await startedStage();
  links[0]?.hang();
  links[1]?.hang();
  const startedAt = stage.time.trueMs();
  const error = await stage.error(locker.acquire("key", { waitMs: 3_000 }));
  expect(stage.time.trueMs() - startedAt).toBeCloseTo(3_100, 0);
  expect(error.code).toBe("NO_QUORUM");
  expect(error.message).toContain("b1 and b2 did not respond");
});

// One hung backend of three delays acquire until its timeout, or forever (redlock-universal,
// redis-semaphore).
test.each([0, 1, 2])("hung backend number %i of three adds 0 ms to acquire and release", async (hung) => {
  const { stage, locker, links } = await startedStage();
  for (const link of links) link.setDelay({ toMs: [3, 3], backMs: [3, 3] });
  links[hung]?.hang();
  expect(await stage.lasting(locker.withLock("key", () => undefined))).toBe(12);
});

// Replies after the TTL: a lock that is dead already is returned (redlock, redis-semaphore).
test("a majority that answers after the validity is not believed, and the call gets a fresh lease", async () => {
  const { stage, locker, links, process, events } = await startedStage();
  for (const link of links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
  const acquiring = locker.acquire("key", { ttlMs: 200, keepAlive: false, waitMs: 1 });
  await stage.time.advance(6);
  // The replies arrive before the deadline's timer fires, but the process reads them too late.
  process.stall(198);
  expect((await stage.wait(acquiring)).remainingMs).toBeGreaterThan(150);
  expect(events("acquired")).toMatchObject([{ attempts: 2 }]);
});

// A retry mistakes the previous attempt's key for another owner's, and blocks itself (redlock).
test("a retry is not blocked by what the previous attempt left behind", async () => {
  const { stage, locker, links, events } = await startedStage();
  links[1]?.kill();
  links[2]?.kill();
  // The earlier attempts met a quarantine, which leaves nothing behind.
  const before = links[0]?.calls.acquire ?? 0;
  const acquiring = locker.acquire("key", { ttlMs: 60_000, keepAlive: false, waitMs: 10_000 });
  await stage.time.advance(500);
  links[1]?.revive();
  expect(await stage.lasting(acquiring)).toBeLessThanOrEqual(250);
  const votes = events("acquired")[0]?.votes.map(({ vote }) => vote);
  expect(votes).not.toContain("held");
  expect(links[0]?.calls.release).toBeGreaterThanOrEqual((links[0]?.calls.acquire ?? 0) - before - 1);
});

// Release masks the routine's result or error (redlock, verrou).
test("the result and the error of a job survive a release that fails, which is reported beside it", async () => {
  const { stage, locker, links, events } = await startedStage();
  const dying = (): void => {
    for (const link of links) link.kill();
  };
  expect(await stage.wait(locker.withLock("a", () => (dying(), "result")))).toBe("result");
  for (const link of links) link.revive();
  const mine = new Error("mine");
  const failing = locker.withLock("b", () => {
    dying();
    throw mine;
  });
  expect(await stage.error(failing)).toBe(mine);
  expect(events("released").map(({ outcome }) => outcome)).toEqual(["unknown", "unknown"]);
});

// Validity is counted from the reply, or without drift (redlock-universal, madelson).
test("validity is counted from before the first send, and drift is taken off", async () => {
  const { stage, locker, links } = await startedStage({ driftPpm: 10_000 });
  for (const link of links) link.setDelay({ toMs: [90, 90], backMs: [90, 90] });
  const lease = await stage.wait(locker.acquire("key", { ttlMs: 1_000, keepAlive: false }));
  expect(lease.remainingMs).toBe(Math.floor((1_000 * 0.99) / 1.01 - 1 - 180));
});

// The renewal loop spins: 239 extends in 300 ms at ttl 1000 (redlock-universal).
test("renewal at ttl 1000 sends at most one extend in 300 ms while all is well, and six when nothing answers", async () => {
  const { stage, locker, links } = await startedStage();
  await stage.wait(locker.acquire("key", { ttlMs: 1_000, keepAlive: true }));
  const before = links[0]?.calls.extend ?? 0;
  await stage.time.advance(300);
  expect((links[0]?.calls.extend ?? 0) - before).toBeLessThanOrEqual(1);
  for (const link of links) link.kill();
  await stage.time.advance(300);
  expect((links[0]?.calls.extend ?? 0) - before).toBeLessThanOrEqual(7);
});

// One refresh error ends the process by an unhandled rejection (redis-semaphore).
test("no failed renewal, release, abort or close leaves a rejection unhandled", async () => {
  const { stage, locker, links, events } = await startedStage();
  await stage.wait(locker.acquire("kept", { ttlMs: 300, keepAlive: true }));
  const unawaited = await stage.wait(locker.acquire("unawaited"));
  for (const link of links) link.refuse(new TypeError("not what anybody expects"));
  await stage.time.advance(1_000);
  void unawaited.release();
  await stage.time.advance(1_000);
  expect(events("lost").map(({ key }) => key)).toContain("kept");
  expect(events("backendError")[0]?.error).toMatchObject({ code: "BACKEND_REFUSED" });
  await stage.wait(locker.close());
});

// Expiry by a client's clock in the shared store (verrou SQL, redis-semaphore).
test("a lock lasts by the backend's own clock, however wrong the wall clocks of its clients are", async () => {
  const { stage, ...ahead } = await startedStage({ clock: { wallOffsetMs: 86_400_000 } });
  await stage.wait(ahead.locker.acquire("key", { ttlMs: 1_000, keepAlive: false }));
  ahead.process.crash();
  const behind = await startedClient(stage, { clock: { wallOffsetMs: -86_400_000 } });
  await stage.time.advance(600);
  expect((await stage.wait(tryWithDetails(behind.locker, "key"))).acquired).toBe(false);
  await stage.time.advance(101);
  expect((await stage.wait(tryWithDetails(behind.locker, "key"))).acquired).toBe(true);
});

// An in-memory double differs from the real store: an expired owner frees the next owner's lock (verrou).
test("the release of an expired lease leaves the next owner's lock alone, with memory backends too", async () => {
  const { stage, ...first } = await startedStage();
  const expired = await stage.wait(first.locker.acquire("key", { ttlMs: 100, keepAlive: false }));
  await stage.time.advance(150);
  const second = await startedClient(stage);
  const theirs = await stage.wait(second.locker.acquire("key"));
  expect(await stage.wait(expired.release())).toBe("not-owner");
  expect(await stage.wait(theirs.extend())).toBeGreaterThan(900);
});

test("a counter is purged after its retention, and the next token is still larger", async () => {
  const stage = createStage();
  const figures = { maxValidityMs: 1_000, clockSkewMs: 100, tokenRetentionMs: 5_000 };
  const { locker } = await startedClient(stage, figures);
  const lease = await stage.wait(locker.acquire("key"));
  await stage.wait(lease.release());
  const counter = async (): Promise<bigint> => (await stage.session(0).inspect("key")).counter;
  expect(await counter()).toBe(BigInt(lease.token));
  await stage.time.advance(5_001);
  expect(await counter()).toBe(0n);
  expect((await stage.wait(locker.acquire("key"))).token).toBeGreaterThan(lease.token);
});
