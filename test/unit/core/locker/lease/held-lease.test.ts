import { inspect } from "node:util";
import { describe, expect, test } from "vitest";
import { noop } from "../../../../../src/backends/noop.js";
import { createLocker, type Lease, type LeaseLostError, type Locker } from "../../../../../src/index.js";
import { createStage, startedClient, startedStage, type Stage, wipe } from "../stage.js";
import { tryWithDetails } from "../../../../support/try-with-details.js";
import { heldBehind } from "../../../../support/held-lease.js";

/** When the signal aborted, in true time. Undefined until it does. */
function abortedAt(stage: Stage, lease: Lease): () => number | undefined {
  let atMs: number | undefined;
  lease.signal.addEventListener("abort", () => {
    atMs = stage.time.trueMs();
  });
  return () => atMs;
}

describe("the loss signal", () => {
  test.each([50, 60, 100, 137, 250, 251, 300, 500, 999, 1_000, 2_500, 10_000, 60_000])(
    "comes between 50 ms before the end of validity and the end, with all backends hung, at ttlMs = %i",
    async (ttlMs) => {
      for (const ratePpm of [-5_000, -1_234, 0, 777, 5_000]) {
        for (const keepAlive of [false, true]) {
          const { stage, locker, links, process } = await startedStage({ clock: { ratePpm } });
          const lease = await stage.wait(locker.acquire("key", { ttlMs, keepAlive }));
          const validFromNow = lease.remainingMs / (1 + ratePpm / 1e6);
          const endsAt = stage.time.trueMs() + validFromNow;
          const aborted = abortedAt(stage, lease);
          for (const link of links) link.hang();
          await stage.time.advance(ttlMs + 1_000);
          expect(aborted()).toBeLessThanOrEqual(endsAt + 1e-6);
          expect(aborted()).toBeGreaterThanOrEqual(endsAt - 50);
          expect((lease.signal.reason as LeaseLostError).reason).toBe("expired");
          expect(lease.remainingMs).toBe(0);
          expect(process.now()).toBeGreaterThan(0);
        }
      }
    },
  );

  test("comes once if the holder reads an expired lease before any timer has noticed", async () => {
    const { stage, locker, process } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 500, keepAlive: true }));
    const reasons: string[] = [];
    locker.on("lost", ({ reason }) => reasons.push(reason));
    process.stall(600);
    await stage.time.advance(550);
    expect(lease.remainingMs).toBe(0);
    expect(reasons).toEqual(["expired"]);
  });

  test("comes for many leases of one locker, each at its own expiry", async () => {
    const { stage, locker } = await startedStage();
    for (let i = 0; i < 60; i++) {
      const lease = await stage.wait(
        locker.acquire(`key-${i}`, { ttlMs: 50 + 37 * ((i * 7) % 60), keepAlive: false }),
      );
      const endsAt = stage.time.trueMs() + lease.remainingMs;
      const aborted = abortedAt(stage, lease);
      if (i % 3 === 0) await stage.time.advance(11);
      void stage.time.sleep(endsAt - stage.time.trueMs() + 1).then(() => {
        expect(aborted()).toBeLessThanOrEqual(endsAt + 1e-6);
        expect(aborted()).toBeGreaterThanOrEqual(endsAt - 50);
      });
    }
    await stage.time.advance(5_000);
  });

  test("does not come for a lease that was released", async () => {
    const { stage, locker } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    const aborted = abortedAt(stage, lease);
    await stage.wait(lease.release());
    await stage.time.advance(5_000);
    expect(aborted()).toBeUndefined();
    expect(lease.signal.aborted).toBe(false);
  });

  test("is already aborted if it is first accessed after the loss", async () => {
    const { stage, locker } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { keepAlive: false }));
    await stage.time.advance(5_000);
    expect(lease.signal.aborted).toBe(true);
    expect((lease.signal.reason as LeaseLostError).code).toBe("LEASE_LOST");
  });
});

describe("a process that did not run for a while", () => {
  test.each(["suspend", "stall"] as const)(
    "sees on its first check after a %s that the lease is over",
    async (how) => {
      const { stage, locker, process, events } = await startedStage();
      const lease = await stage.wait(locker.acquire("key"));
      process[how](5_000);
      await stage.time.advance(5_000.5);
      expect(lease.remainingMs).toBe(0);
      expect(() => lease.assertHeld()).toThrow(
        expect.objectContaining({ code: "LEASE_LOST", reason: "expired" }),
      );
      expect(events("lost")).toHaveLength(1);
    },
  );

  test.each(["suspend", "stall"] as const)("sees after a short %s how much validity is left", async (how) => {
    const { stage, locker, process } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { keepAlive: false }));
    const before = lease.remainingMs;
    process[how](300);
    await stage.time.advance(300);
    expect(lease.remainingMs).toBeCloseTo(before - 300, 6);
    expect(() => lease.assertHeld(before)).toThrow(expect.objectContaining({ reason: "too-short" }));
    expect(() => lease.assertHeld(500)).not.toThrow();
  });

  test("gets no extension whose answers came after a suspend that outlasted the lease", async () => {
    const { stage, locker, process, links } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    for (const link of links) link.setDelay({ toMs: [1, 1], backMs: [10, 10] });
    const extending = lease.extend({ ttlMs: 60_000 });
    await stage.time.advance(5);
    process.suspend(5_000);
    expect((await stage.error(extending)).code).toBe("LEASE_LOST");
  });

  test("is unaffected by jumps of its wall clock", async () => {
    const { stage, locker, process, heard } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    const before = lease.remainingMs;
    for (const ms of [3_600_000, -7_200_000, 86_400_000]) {
      process.jumpWall(ms);
      await stage.time.advance(10);
    }
    expect(lease.remainingMs).toBeCloseTo(before - 30, 6);
    await stage.wait(lease.extend());
    await stage.wait(lease.release());
    expect((await stage.wait(tryWithDetails(locker, "key"))).acquired).toBe(true);
    expect(heard.map(({ name }) => name)).toEqual(["acquired", "extended", "released", "acquired"]);
  });
});

describe("extend", () => {
  test("counts from just before it was sent, and never shortens the lease", async () => {
    const { stage, locker, links } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 5_000, keepAlive: false }));
    for (const link of links) link.setDelay({ toMs: [20, 20], backMs: [20, 20] });
    await stage.time.advance(1_000);
    const sentAt = stage.time.trueMs();
    const left = await stage.wait(lease.extend());
    expect(left).toBe(Math.floor((5_000 * 0.995) / 1.005 - 1 - (stage.time.trueMs() - sentAt)));
    expect(await stage.wait(lease.extend({ ttlMs: 1_000 }))).toBeGreaterThan(4_800);
    expect(await stage.wait(lease.extend({ ttlMs: 50_000 }))).toBeGreaterThan(49_000);
  });

  test("rejects with LEASE_LOST when the lease is over, and sends nothing", async () => {
    const { stage, locker, links } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    await stage.wait(lease.release());
    expect(((await stage.error(lease.extend())) as LeaseLostError).reason).toBe("released");
    expect(links.map(({ calls }) => calls.extend)).toEqual([0, 0, 0]);
  });

  test.each([0, 10, 25])("runs one round at a time, if a third is requested after %i ms", async (thirdMs) => {
    const { stage, locker, links } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 10_000 }));
    for (const link of links) link.setDelay({ toMs: [10, 10], backMs: [10, 10] });
    const all = Promise.all([
      lease.extend(),
      lease.extend(),
      thirdMs === 0 ? lease.extend() : stage.time.sleep(thirdMs).then(() => lease.extend()),
    ]);

    // Each round takes 20 ms.
    for (const rounds of [1, 2, 3]) {
      await stage.time.advance(rounds === 1 ? 15 : 20);
      expect(links.map(({ calls }) => calls.extend)).toEqual([rounds, rounds, rounds]);
    }
    await stage.wait(all);
  });

  test("does not restore a lock that was force-released on one backend, and continues with the others", async () => {
    const { stage, locker } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    await stage.session(0).forceRelease("key");
    expect(await stage.wait(lease.extend())).toBeGreaterThan(900);
    expect((await stage.owners("key"))[0]).toBeUndefined();
  });
});

describe("a lease", () => {
  test("describes itself to JSON.stringify and util.inspect, but never shows the owner", async () => {
    const { stage, locker } = await startedStage({ label: "web-1" });
    const lease = await stage.wait(locker.acquire("key"));
    const [owner = ""] = (await stage.owners("key"))[0]?.split(/[=:]/) ?? [];
    expect(owner).toMatch(/^[0-9a-f]{32}$/);
    const json = JSON.parse(JSON.stringify(lease)) as object;
    expect(json).toEqual({
      key: "key",
      token: lease.token,
      state: "held",
      remainingMs: expect.any(Number) as number,
      ownerHash: expect.stringMatching(/^[0-9a-f]{8}$/) as string,
      label: "web-1",
    });
    for (const text of [JSON.stringify(lease), inspect(lease, { depth: 10, showHidden: true })]) {
      expect(text).not.toContain(owner);
      expect(text).toContain(lease.token);
    }
    await stage.wait(lease.release());
    expect(lease.toJSON()).toMatchObject({ state: "released", remainingMs: 0 });
  });

  test("is released by Symbol.asyncDispose", async () => {
    const { stage, locker } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    await stage.wait(Promise.resolve(lease[Symbol.asyncDispose]()));
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test("that is abandoned lets its lock expire, even while an extension is in flight", async () => {
    const { stage, locker, links } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 1_000, keepAlive: false }));
    const [owner] = await stage.owners("key");
    expect(owner).toBeDefined();
    for (const link of links) link.setDelay({ toMs: [10, 10], backMs: [10, 10] });
    lease.extend().catch(() => undefined);
    heldBehind(lease).abandon();
    expect(lease.remainingMs).toBe(0);
    expect(await stage.wait(lease.release())).toBe("not-owner");
    await stage.time.advance(900);
    expect(await stage.owners("key")).toEqual([owner, owner, owner]);
    await stage.time.advance(200);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test('says "not-owner" and "unknown" when its release found nothing, or nobody', async () => {
    const { stage, locker, links } = await startedStage();
    const first = await stage.wait(locker.acquire("first", { keepAlive: false }));
    await stage.time.advance(2_000);
    expect(await stage.wait(first.release())).toBe("not-owner");
    const kept = await stage.wait(locker.acquire("kept by a quorum"));
    await stage.session(0).forceRelease(kept.key);
    expect(await stage.wait(kept.release())).toBe("released");
    const second = await stage.wait(locker.acquire("second"));
    for (const link of links) link.hang();
    expect(await stage.lasting(second.release())).toBe(500);
    expect(await second.release()).toBe("unknown");
  });

  test.each(["before", "after"])(
    "isn't called lost if one backend restarts, and a rival leaves another one %s a renewal",
    async (when) => {
      const { stage, locker, events } = await startedStage();
      const [session, owner] = [stage.session(2), "r".repeat(22)];
      await session.acquire({ key: "key", owner, ttlMs: 10_000, proposal: 1n });
      const lease = await stage.wait(locker.acquire("key", { ttlMs: 10_000 }));
      if (when === "after") await stage.wait(lease.extend());
      await stage.time.advance(50);
      await session.release("key", owner);
      wipe(stage, [1]);

      expect(await stage.wait(lease.release())).toBe("released");
      expect(events("warning")).toEqual([]);
    },
  );

  test("is called lost if a durable backend lacks its lock, and a rival has the third", async () => {
    const stage = createStage({ durable: [1] });
    const { locker } = await startedClient(stage);
    await stage.session(2).acquire({ key: "key", owner: "r".repeat(22), ttlMs: 10_000, proposal: 1n });
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 10_000 }));
    await stage.session(1).forceRelease("key");
    expect(await stage.wait(lease.release())).toBe("not-owner");
  });

  test("isn't called released if the next call would need a quarantined backend", async () => {
    const { stage, locker, links } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 10_000 }));
    stage.memoryBackends[1]?.restart("lost");
    await stage.time.advance(10_000);
    expect(await stage.owners("key"), "a renewal has restored the lock").not.toContain(undefined);

    links[2]?.kill();
    expect(await stage.wait(lease.release())).toBe("unknown");
  });

  test("isn't called released if the next call would need a backend that has another owner's lock", async () => {
    const { stage, locker, links } = await startedStage();
    await stage.session(2).acquire({ key: "key", owner: "r".repeat(22), ttlMs: 10_000, proposal: 1n });
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 10_000 }));
    await stage.time.advance(50);
    links[1]?.kill();
    expect(await stage.wait(lease.release())).toBe("unknown");
  });

  test.each([-1, Number.NaN, "soon" as unknown as number])("rejects assertHeld(%s)", async (forMs) => {
    const { stage, locker } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    expect(() => lease.assertHeld(forMs)).toThrow(expect.objectContaining({ code: "INVALID_OPTION" }));
  });

  test.each([0, -1, 49, 1.5, Number.NaN, 60_001, "1s" as unknown as number])(
    "refuses extend(%s)",
    async (ttlMs) => {
      const { stage, locker } = await startedStage();
      const lease = await stage.wait(locker.acquire("key"));
      expect((await stage.error(lease.extend({ ttlMs }))).code).toBe("INVALID_OPTION");
    },
  );
});

test.each([
  [900, []],
  [1_000, ["LOST_BEFORE_RELEASE"]],
  [600_000, ["LOST_BEFORE_RELEASE"]],
])(
  "a lease of one second that is released %i ms after its locker was closed warns of %j",
  async (ms, codes) => {
    const { stage, locker, events } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 1_000, keepAlive: false }));
    const closing = locker.close();
    await stage.time.advance(ms);
    await stage.wait(Promise.all([closing, lease.release()]));
    expect(events("warning").map(({ code }) => code)).toEqual(codes);
  },
);

test("a lease that has ended can't be put back into the renewer", async () => {
  const { stage, locker } = await startedStage();
  const lease = await stage.wait(locker.acquire("key"));
  await stage.wait(lease.release());
  heldBehind(lease).renewal.start(0);
  expect(locker.status().leases).toBe(0);
});

describe("a lock that is left to expire", () => {
  const HOUR = 3_600_000;

  test.each<[string, (locker: Locker) => Promise<Pick<Lease, "signal" | "release">>]>([
    ["one key", (locker) => locker.acquire("a", { ttlMs: 500, keepAlive: false })],
    ["a long lock", (locker) => locker.acquire("a", { ttlMs: 150_000, keepAlive: false })],
    ["several keys", (locker) => locker.acquire(["a", "b"], { ttlMs: 500, keepAlive: false })],
    ["a permit", (locker) => locker.semaphore("a", { permits: 2 }).acquire({ ttlMs: 500, keepAlive: false })],
  ])("aborts its signal, and only a late release warns: %s", async (_, acquire) => {
    for (const stallMs of [0, 160_000]) {
      const { stage, locker, process, events } = await startedStage();
      const lease = await stage.wait(acquire(locker));
      const { signal } = lease;
      process.stall(stallMs);
      await stage.time.advance(170_000);
      expect(signal.reason).toMatchObject({ code: "LEASE_LOST", reason: "expired" });
      expect([events("lost"), events("warning")]).toEqual([[], []]);

      await stage.wait(lease.release());
      const ofStall = stallMs === 0 ? [] : ["EVENT_LOOP_BLOCKED"];
      expect(events("warning").map(({ code }) => code)).toEqual([...ofStall, "LOST_BEFORE_RELEASE"]);
    }
  });

  test("isn't reported as lost when its locker closes", async () => {
    const { stage, locker, events } = await startedStage();
    const { signal } = await stage.wait(locker.acquire("a", { ttlMs: HOUR, keepAlive: false }));
    await stage.wait(locker.close());
    expect([signal.aborted, events("lost")]).toEqual([true, []]);
  });

  test.each(["expired", "revoked"])("is reported as lost if it is %s before its TTL", async (reason) => {
    const { stage, locker, links, events } = await startedStage();
    await stage.wait(locker.acquire("a", { ttlMs: HOUR, keepAlive: false }));
    if (reason === "revoked") await stage.wait(locker.admin.forceRelease("a"));
    else for (const link of links) link.kill();
    await stage.time.advance(70_000);
    expect(events("lost")).toMatchObject([{ reason }]);
  });
});

test("a lease is lost if the warning about its first lock makes a listener close the locker", async () => {
  const locker = createLocker({ backends: [noop()] });
  locker.on("warning", () => void locker.close());

  const lease = await locker.acquire("key", { keepAlive: true });
  expect(lease.signal.reason).toMatchObject({ code: "LEASE_LOST", reason: "closed" });
  expect(locker.status().leases).toBe(0);
});

test("the remaining time is a whole number, and only 0 once the lease has ended", async () => {
  const stage = createStage({ n: 1 });
  const { locker } = await startedClient(stage);
  const lease = await stage.wait(locker.acquire("k", { ttlMs: 1_001, keepAlive: false }));
  expect(await stage.wait(lease.extend())).toSatisfy(Number.isInteger);

  await stage.time.advance(lease.remainingMs - 2);
  while (lease.remainingMs > 0) {
    expect(lease.remainingMs).toSatisfy(Number.isInteger);
    await stage.time.advance(0.25);
  }
  expect(lease.toJSON().state).toBe("expired");
});
