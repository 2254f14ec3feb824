/** A release that skips the read, and the memory that this takes. */
import { describe, expect, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { HeldLocks } from "../../../../src/core/session/held-locks.js";
import { openSession } from "../../../../src/core/session/session.js";
import type { Store } from "../../../../src/core/store/store.js";
import { DEPLOYMENT } from "../../testing/conformance/virtual-context.js";
import { putInService } from "../../../support/kit.js";

const TTL_MS = 1_000;

describe("the cache of held locks", () => {
  function setUp() {
    const clock = { nowMs: 0 };
    const held = new HeldLocks<number>(() => clock.nowMs);
    const lock = (key: string, { writer = "alice", ttlMs = TTL_MS } = {}): void => {
      const now = { atLeastMs: clock.nowMs, atMostMs: clock.nowMs };
      const seen = { now, wall: now, metadata: undefined, origin: "", serverId: "" };
      const value = {
        lock: { owner: "alice", fence: 1n, expiresAt: clock.nowMs + ttlMs },
        counter: 1n,
        retainUntil: 0,
      };
      held.remember(key, { owner: writer, seen, askedAtMs: clock.nowMs, written: { value, version: 1 } });
    };
    return { clock, held, lock };
  }

  test("keeps one entry per lock however often it is renewed, and none after its release", () => {
    const { held, lock } = setUp();
    for (let i = 0; i < 10; i++) lock("k");
    expect(held.take("k", "bob")).toBeUndefined();
    expect(held.size).toBe(1);
    expect(held.take("k", "alice")).toBeDefined();
    expect(held.size).toBe(0);
  });

  test("keeps nothing when a refused request has written another owner's record", () => {
    const { held, lock } = setUp();
    lock("k", { writer: "bob" });
    expect(held.size).toBe(0);
  });

  test("stays within twice the live locks when none is ever released, and keeps the live ones", () => {
    const { clock, held, lock } = setUp();
    lock("long", { ttlMs: 1_000 * TTL_MS });
    const maxLive = 101;
    for (let i = 0; i < 10_000; i++) {
      clock.nowMs += TTL_MS / 100;
      lock(`abandoned-${i}`);
      expect(held.size).toBeLessThanOrEqual(2 * maxLive);
    }
    expect(held.take("long", "alice")).toBeDefined();
  });
});

describe("a release on a store without a fast path", () => {
  async function locked() {
    const clock = { nowMs: 0, skippedMs: 0 };
    const storeMs = (): number => clock.nowMs + clock.skippedMs;
    const backend = memory({ clock: { nowMs: storeMs, wallMicros: () => 1_000_000n } });
    const deployment = { ...DEPLOYMENT, restartGuard: "off" } as const;
    const inner = backend.open(deployment);
    const calls: string[] = [];
    const store: Store<unknown> = {
      ...inner,
      fast: undefined,
      read: (...args) => (calls.push("read"), inner.read(...args)),
      write: (...args) => (calls.push("write"), inner.write(...args)),
    };
    const session = openSession({ ...backend, open: () => store }, deployment, {
      monotonicMs: () => clock.nowMs,
    });
    const request = { key: "k", owner: "alice", ttlMs: TTL_MS, proposal: 1_000_000n };
    await putInService(session, deployment);
    await session.acquire(request);
    const release = async () => {
      calls.length = 0;
      return { reply: await session.release("k", "alice"), calls };
    };
    return { clock, session, request, release, other: openSession(backend, deployment) };
  }

  test("is one write, also after a renewal", async () => {
    const { clock, session, request, release } = await locked();
    clock.nowMs += TTL_MS - 1;
    await session.extend({ ...request, token: 1n, mayHeal: false });
    clock.nowMs += TTL_MS - 1;
    expect(await release()).toEqual({ reply: "released", calls: ["write"] });
  });

  test("reads the record if the lock may have expired", async () => {
    const { clock, release } = await locked();
    clock.nowMs += TTL_MS;
    expect(await release()).toEqual({ reply: "not-owner", calls: ["read"] });
  });

  test("keeps the counter for the whole retention, even if the store's clock has jumped ahead", async () => {
    const { clock, release, other } = await locked();
    clock.skippedMs += TTL_MS - 1;
    await release();
    expect((await other.inspect("k")).counterLeftMs).toBeGreaterThanOrEqual(DEPLOYMENT.tokenRetentionMs);
  });

  test("reserves the key for a waiter that has joined the queue since", async () => {
    const { request, release, other } = await locked();
    await other.acquire({ ...request, owner: "bob", ticket: { id: "1", since: 1n, waitsMs: TTL_MS } });
    expect(await release()).toEqual({ reply: "released", calls: ["write", "read", "write"] });
    expect(await other.acquire({ ...request, owner: "carol" })).toMatchObject({
      kind: "held",
      reserved: true,
    });
  });
});
