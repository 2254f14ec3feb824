import { describe, expect, test } from "vitest";
import { InvalidOptionError, NoQuorumError, type BackendError } from "../../../../src/index.js";
import { createStage, startedStage } from "../locker/stage.js";
import { alteredAdmin, failWith } from "./altered-admin.js";

const MAX = 2 ** 53 - 2;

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
    "sets up a server that has lost its data only with startsRecovery: %s",
    async (startsRecovery) => {
      const { stage } = await startedStage();
      stage.memoryBackends[0]?.restart("lost");
      await stage.wait(stage.client().locker.admin.checkHealth({ startsRecovery }));
      expect((await stage.session(0).status()).identity.membership !== undefined).toBe(startsRecovery);
    },
  );
});
