import { describe, expect, test } from "vitest";
import {
  InvalidOptionError,
  LeaseLostError,
  NoQuorumError,
  StaleTokenError,
  type BackendError,
} from "../../../../src/index.js";
import { memoryGuard } from "../../../../src/guard/memory.js";
import { createStage, startedClient, startedStage } from "../locker/stage.js";
import { alteredAdmin, failWith } from "./altered-admin.js";

const MAX = 2 ** 53 - 2;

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

describe("raiseToken", () => {
  test("makes every later token larger, and leaves the current lease alone", async () => {
    const { stage, locker } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    const token = lease.token + 1_000_000_000_000;
    const report = await stage.wait(locker.admin.raiseToken("key", token));
    expect(report.backends).toEqual(
      ["b1", "b2", "b3"].map((backend) => ({ backend, outcome: "raised", counter: token })),
    );
    lease.assertHeld();
    expect(await stage.wait(lease.extend())).toBeGreaterThan(900);
    expect((await stage.wait(locker.admin.inspect("key"))).token).toBeUndefined();
    await stage.wait(lease.release());
    expect((await stage.wait(locker.acquire("key"))).token).toBe(token + 1);
  });

  test("never lowers a counter, and reports its value", async () => {
    const { stage, locker } = await startedStage();
    const { token } = await stage.wait(locker.acquire("key"));
    const { backends } = await stage.wait(locker.admin.raiseToken("key", 1));
    expect(backends).toMatchObject([{ counter: token }, { counter: token }, { counter: token }]);
  });

  test("is enough on a quorum, and rejects below it", async () => {
    const { stage, locker, links } = await startedStage();
    links[0]?.kill();
    await stage.wait(locker.admin.raiseToken("key", 4_000_000_000_000_000));
    links[0]?.revive();
    links[2]?.kill();
    expect((await stage.wait(locker.acquire("key"))).token).toBe(4_000_000_000_000_001);
    links[1]?.kill();
    expect(await stage.error(locker.admin.raiseToken("key", 1))).toBeInstanceOf(NoQuorumError);
  });

  test.each([0, -1, MAX + 1, 1.5, "five"])("refuses the token %s", async (token) => {
    const { stage, locker } = await startedStage();
    expect(await stage.error(locker.admin.raiseToken("key", token))).toBeInstanceOf(InvalidOptionError);
  });
});

describe("quarantine", () => {
  test("stops one backend from voting for as long as a data loss would", async () => {
    const { stage, locker, events, links } = await startedStage({ maxValidityMs: 2_000 });
    const { backend, remainingMs } = await stage.wait(locker.admin.quarantine("b2"));
    expect(backend).toBe("b2");
    expect(remainingMs).toBeGreaterThan(4_000);
    expect(events("backendQuarantined")).toMatchObject([{ backend }]);
    links[2]?.kill();
    expect((await stage.error(locker.acquire("key", { waitMs: 0 }))).code).toBe("QUARANTINED");
    await stage.time.advance(remainingMs);
    await stage.wait(locker.acquire("key"));
  });

  test("rejects for a name that no backend has, and with what the backend answers", async () => {
    const { stage, locker, links } = await startedStage();
    expect((await stage.error(locker.admin.quarantine("b9"))).message).toMatch(/"b1", "b2", "b3"/);
    links[0]?.hang();
    expect((await stage.error(locker.admin.quarantine("b1"))).code).toBe("BACKEND_TIMEOUT");
    const off = createStage();
    const { locker: careless } = off.client({ restartGuard: "off" });
    expect(((await off.error(careless.admin.quarantine("b1"))) as BackendError).code).toBe(
      "BACKEND_UNSUPPORTED",
    );
  });
});

describe("checkHealth", () => {
  test("reports each backend's identity, state, latency and clock offset", async () => {
    const { stage, locker, links, process } = await startedStage();
    for (const link of links) link.setDelay({ toMs: [4, 4], backMs: [2, 2] });
    process.jumpWall(-3_000);
    const found = await stage.wait(locker.admin.checkHealth());
    expect(found.map(({ backend }) => backend)).toEqual(["b1", "b2", "b3"]);
    for (const one of found) {
      expect(one).toMatchObject({
        kind: "memory",
        status: { reply: { kind: "in-service" } },
        sameServerAs: [],
      });
      expect(one.health).toMatchObject({ kind: "reply", reply: { server: "memory" } });
      expect(one.latencyMs).toBeCloseTo(6, 3);
      const { offsetMs, uncertaintyMs } = one.clock ?? { offsetMs: Number.NaN, uncertaintyMs: Number.NaN };
      expect(Math.abs(offsetMs - 3_000)).toBeLessThanOrEqual(uncertaintyMs);
      expect(uncertaintyMs).toBeLessThanOrEqual(4 + 1e-6);
    }
  });

  test("reports why a backend is unreachable or doesn't count, detects duplicates, and always resolves", async () => {
    const { stage, locker, links } = await startedStage();
    links[0]?.hang();
    links[1]?.kill();
    const asked = locker.admin.checkHealth();
    expect(await stage.lasting(asked)).toBeLessThanOrEqual(3 * 200 + 10);
    const [first, second, third] = await asked;
    expect(first).toMatchObject({
      status: { error: { code: "BACKEND_TIMEOUT" } },
      health: { kind: "fault" },
    });
    expect(first?.latencyMs).toBeUndefined();
    expect(second).toMatchObject({ status: { error: { code: "BACKEND_NOT_CONNECTED" } } });
    expect(third).toMatchObject({ status: { kind: "reply" } });
    const other = stage.client({ of: [2], maxValidityMs: 50_000 }).locker;
    const [mismatch] = await stage.wait(other.admin.checkHealth());
    expect(mismatch).toMatchObject({
      status: { error: { code: "BACKEND_METADATA_MISMATCH" } },
      health: { kind: "reply" },
    });
    expect(await stage.session(2).status()).toMatchObject({ kind: "in-service" });
  });
});

describe("checkHealth", () => {
  test.each([
    ["BACKEND_NO_PERMISSION", "BACKEND_NO_PERMISSION"],
    ["BACKEND_REFUSED", "BACKEND_REFUSED"],
    ["BACKEND_TIMEOUT", undefined],
  ] as const)("reports a write that fails with %s as the denial %s", async (code, denial) => {
    const { stage } = await startedStage();
    const [first] = await stage.wait(
      alteredAdmin(stage, () => ({ probeWrite: () => failWith(code) })).checkHealth(),
    );
    expect(first?.writeDenial?.code).toBe(denial);
  });

  test("doesn't report a timeout as the latency of a server that has answered another request", async () => {
    const { stage } = await startedStage();
    const admin = alteredAdmin(stage, (store) => ({
      checkHealth: () => stage.time.sleep(7).then(() => store.checkHealth()),
      read: () => stage.time.sleep(50).then(() => failWith("BACKEND_TIMEOUT")),
    }));
    expect((await stage.wait(admin.checkHealth()))[0]?.latencyMs).toBeCloseTo(7);
  });

  test.each([
    ["durability", false],
    ["eviction", true],
  ] as const)("starts the recovery of a server whose problem is %s: %s", async (topic, recovers) => {
    const { stage } = await startedStage();
    stage.memoryBackends[0]?.restart("lost");
    const findings = [{ level: "problem", topic, text: "a wrong setting" }] as const;
    const admin = alteredAdmin(stage, (store) => ({
      checkHealth: async () => ({ ...(await store.checkHealth()), findings }),
    }));
    await stage.wait(admin.checkHealth({ startsRecovery: true }));
    expect((await stage.session(0).peek()).kind).toBe(recovers ? "quarantined" : "blank");
  });

  test.each([false, true])(
    "stamps a server that has lost its data only with startsRecovery: %s",
    async (startsRecovery) => {
      const { stage } = await startedStage();
      stage.memoryBackends[0]?.restart("lost");
      await stage.wait(stage.client().locker.admin.checkHealth({ startsRecovery }));
      expect((await stage.session(0).status()).identity.stamp !== undefined).toBe(startsRecovery);
    },
  );
});
