import { describe, expect, test } from "vitest";
import type { KeyReport } from "../../../../src/core/admin/inspect.js";
import { memoryGuard } from "../../../../src/guard/memory.js";
import { LeaseLostError, NoQuorumError, StaleTokenError } from "../../../../src/index.js";
import { startedClient, startedStage, type Stage } from "../locker/stage.js";

const MAX = 2 ** 53 - 2;
const KEPT = { ttlMs: 60_000, keepAlive: false };
/** Far ahead of the clock, so that each fence is one above its backend's counter. */
const AHEAD = 2 ** 52;

describe("forceRelease", () => {
  test("deletes the lock everywhere, so that another one gets it, with a larger token", async () => {
    const { stage, locker } = await startedStage();
    const operator = await startedClient(stage);
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 60_000, keepAlive: false }));
    const report = await stage.wait(operator.locker.admin.forceRelease("key"));
    expect(report).toEqual({
      key: "key",
      released: true,
      backends: ["b1", "b2", "b3"].map((backend) => ({ backend, outcome: "released" })),
    });
    const next = await stage.wait(operator.locker.acquire("key", { waitMs: 0 }));
    expect(next.token).toBeGreaterThan(lease.token);
  });

  test("is detected by the holder at its next extension, and the guard rejects its writes", async () => {
    const { stage, locker, events } = await startedStage();
    const operator = await startedClient(stage);
    const guard = memoryGuard();
    const lease = await stage.wait(locker.acquire("key"));
    guard.check(lease);
    await stage.wait(operator.locker.admin.forceRelease("key"));
    const next = await stage.wait(operator.locker.acquire("key"));
    guard.check(next);
    // It does not know yet, and only the guard stops it.
    lease.assertHeld();
    expect(() => guard.check(lease)).toThrow(StaleTokenError);
    const error = (await stage.error(lease.extend())) as LeaseLostError;
    expect(error).toBeInstanceOf(LeaseLostError);
    expect(error.reason).toBe("revoked");
    expect(events("lost")).toMatchObject([{ reason: "revoked" }]);
    expect(await stage.wait(lease.release())).toBe("not-owner");
    next.assertHeld();
    expect(await stage.wait(next.extend())).toBeGreaterThan(900);
  });

  test("is detected by a renewed lease within a third of its validity, even if no one took the lock", async () => {
    const { stage, locker } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { keepAlive: true }));
    await stage.wait(locker.admin.forceRelease("key"));
    await stage.time.advance(350);
    expect((lease.signal.reason as LeaseLostError).reason).toBe("revoked");
    expect((await stage.wait(locker.admin.inspect("key"))).state).toBe("free");
  });

  test("says that nothing was there", async () => {
    const { stage, locker } = await startedStage();
    const { released, backends } = await stage.wait(locker.admin.forceRelease("key"));
    expect(released).toBe(false);
    expect(backends.map(({ outcome }) => outcome)).toEqual([
      "nothing-there",
      "nothing-there",
      "nothing-there",
    ]);
  });

  test("goes on with one backend dead, and rejects when fewer than a quorum confirmed, within two deadlines", async () => {
    const { stage, locker, links } = await startedStage();
    await stage.wait(locker.acquire("key", { ttlMs: 60_000, keepAlive: false }));
    links[0]?.kill();
    const { backends } = await stage.wait(locker.admin.forceRelease("key"));
    expect(backends.map(({ outcome }) => outcome)).toEqual(["fault", "released", "released"]);
    links[1]?.hang();
    const forced = locker.admin.forceRelease("key");
    expect(await stage.lasting(forced)).toBeLessThanOrEqual(2 * 500 + 5);
    const error = (await stage.error(forced)) as NoQuorumError;
    expect(error).toBeInstanceOf(NoQuorumError);
    expect(error.votes.map(({ vote }) => vote)).toEqual(["fault", "fault", "confirmed"]);
    expect(error.message).toMatch(/b1 .*b2.*may remain on the other backends, so retry once they respond/);
  });

  test("does nothing for a locker that is configured otherwise, or has a server twice", async () => {
    const { stage, locker } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 60_000, keepAlive: false }));
    const other = stage.client({ of: [0, 1], maxValidityMs: 50_000 }).locker;
    expect((await stage.error(other.admin.forceRelease("key"))).code).toBe("DEPLOYMENT_MISMATCH");
    expect((await stage.error(other.admin.raiseToken("key", MAX))).code).toBe("DEPLOYMENT_MISMATCH");
    const report = await stage.wait(locker.admin.inspect("key"));
    expect(report).toMatchObject({ state: "held", counter: lease.token });
    expect(report.backends.every((view) => view.kind === "locked" && view.quarantinedMs === undefined)).toBe(
      true,
    );
  });
});

/** Locks the key on one backend, with the fence `AHEAD + n`. */
async function leave(stage: Stage, backend: number, owner: string, n: number): Promise<void> {
  const session = stage.session(backend);
  await session.raiseCounter("key", BigInt(AHEAD + n - 1));
  const reply = await session.acquire({ key: "key", owner, ttlMs: 50_000, proposal: 1n });
  expect(reply).toMatchObject({ kind: "granted", fence: BigInt(AHEAD + n) });
}

/** A holder whose fences differ. Its token is `AHEAD + 9`, which b1 has granted. */
async function leaveHolder(stage: Stage): Promise<void> {
  for (const [backend, n] of [9, 5, 3].entries()) {
    await leave(stage, backend, "holder", n);
    await stage.session(backend).raiseCounter("key", BigInt(AHEAD + 9));
  }
}

const NOBODY = [undefined, undefined, undefined];

describe("which lock forceRelease deletes", () => {
  test("spares a holder that takes the key between its read and its write", async () => {
    const { stage, locker } = await startedStage();
    const operator = await startedClient(stage);
    const stuck = await stage.wait(locker.acquire("key", KEPT));
    // The read waits for this backend, long after the others have replied.
    operator.links[2]?.hang();
    const forced = operator.locker.admin.forceRelease("key");
    await stage.time.advance(100);
    await stage.wait(stuck.release());
    const next = await stage.wait(locker.acquire("key", KEPT));

    expect((await stage.wait(forced)).released).toBe(false);
    expect(await stage.wait(locker.admin.inspect("key"))).toMatchObject({ state: "held", token: next.token });
  });

  test.each(["shown", "token"] as const)("spares the successor of the lock that `%s` names", async (how) => {
    const { stage, locker } = await startedStage();
    const naming = async () => {
      const shown = await stage.wait(locker.admin.inspect("key"));
      return how === "shown" ? { shown } : { token: shown.token };
    };
    const stuck = await stage.wait(locker.acquire("key", KEPT));
    const first = await naming();
    await stage.wait(stuck.release());
    await stage.wait(locker.acquire("key", KEPT));
    const owners = await stage.owners("key");

    expect((await stage.wait(locker.admin.forceRelease("key", first))).released).toBe(false);
    expect(await stage.owners("key")).toEqual(owners);
    expect((await stage.wait(locker.admin.forceRelease("key", await naming()))).released).toBe(true);
    expect(await stage.owners("key")).toEqual(NOBODY);
  });

  test("takes the holder's token, and none of its lower fences", async () => {
    const { stage, locker } = await startedStage();
    await leaveHolder(stage);
    expect((await stage.wait(locker.admin.forceRelease("key", { token: AHEAD + 5 }))).released).toBe(false);
    await stage.wait(locker.admin.forceRelease("key", { token: `${AHEAD + 9}` }));
    expect(await stage.owners("key")).toEqual(NOBODY);
  });

  test("recognizes a token while the backend that granted it is down", async () => {
    const { stage, locker, links } = await startedStage();
    await leaveHolder(stage);
    links[0]?.kill();
    await stage.wait(locker.admin.forceRelease("key", { token: AHEAD + 9 }));
    expect(await stage.owners("key")).toEqual(["holder", undefined, undefined]);
  });

  test("recognizes a token after the counters were raised", async () => {
    const { stage, locker } = await startedStage();
    await leaveHolder(stage);
    await stage.wait(locker.admin.raiseToken("key", AHEAD + 100));
    await stage.wait(locker.admin.forceRelease("key", { token: AHEAD + 9 }));
    expect(await stage.owners("key")).toEqual(NOBODY);
  });

  test("doesn't take the one visible fence of a possible holder for its token", async () => {
    const { stage, locker, links } = await startedStage();
    await leaveHolder(stage);
    await stage.session(1).forceRelease("key");
    links[0]?.kill();
    expect((await stage.wait(locker.admin.forceRelease("key", { token: AHEAD + 3 }))).released).toBe(false);
  });

  test("deletes orphans and split votes, but not a lock beside the holder's", async () => {
    const { stage, locker } = await startedStage();
    for (const [backend, owner] of ["holder", "holder", "other"].entries())
      await leave(stage, backend, owner, 1);
    await stage.wait(locker.admin.forceRelease("key"));
    expect(await stage.owners("key")).toEqual([undefined, undefined, "other"]);

    await leave(stage, 0, "rival", 2);
    await stage.wait(locker.admin.forceRelease("key"));
    expect(await stage.owners("key")).toEqual(NOBODY);
  });

  test("rejects if the backends that have the lock only respond after the read", async () => {
    const { stage, locker, links } = await startedStage();
    for (const backend of [0, 1]) await leave(stage, backend, "holder", 1);
    for (const link of links.slice(0, 2)) link.hang();
    const forced = locker.admin.forceRelease("key");
    await stage.time.advance(600);
    for (const link of links) link.resume();
    expect(await stage.error(forced)).toBeInstanceOf(NoQuorumError);
  });

  test.each([
    { token: 0 },
    { token: "x" },
    { tokn: 1 },
    { shown: { key: "other", backends: [] } as unknown as KeyReport },
  ])("refuses %j", async (options) => {
    const { stage, locker } = await startedStage();
    expect((await stage.error(locker.admin.forceRelease("key", options))).code).toBe("INVALID_OPTION");
  });
});
