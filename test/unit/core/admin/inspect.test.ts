import { hostname } from "node:os";
import { describe, expect, test } from "vitest";
import { ownerHash } from "../../../../src/core/locker/report/events.js";
import { secretOf } from "../../../../src/core/protocol/owner.js";
import { BackendError, ClosedError, createLocker } from "../../../../src/index.js";
import { type KeyReport } from "../../../../src/core/admin/index.js";
import { faulty } from "../../../../src/testing/index.js";
import { internalsOf } from "../../../../src/core/locker/internals.js";
import { startedClient, startedStage, type Stage } from "../locker/stage.js";
import { tryWithDetails } from "../../../support/try-with-details.js";

const THIS_PROCESS = `${hostname()}:${process.pid}`.slice(-64);

/** Puts a lock of some attempt that died on one backend. */
async function remains(stage: Stage, index: number, owner: string): Promise<void> {
  await stage.session(index).acquire({ key: "key", owner, ttlMs: 1_000, proposal: 1n });
}

const kinds = (report: KeyReport): readonly string[] =>
  report.backends.map((view) => (view.kind === "locked" ? view.role : view.kind));

describe("inspect", () => {
  test("shows a held lock with its holder, token and time left, on every backend", async () => {
    const { stage, locker, process } = await startedStage({ label: "web-1" });
    const wonAt = process.wallMs();
    const lease = await stage.wait(locker.acquire("key"));
    await stage.time.advance(200);
    const report = await stage.wait(locker.admin.inspect("key"));
    expect(report).toMatchObject({
      key: "key",
      state: "held",
      token: lease.token,
      counter: lease.token,
      ownerHash: lease.toJSON().ownerHash,
      label: "web-1",
      process: THIS_PROCESS,
      heldSince: new Date(wonAt),
      quorum: 2,
    });
    expect(report.remainingMs).toBeCloseTo(800, 0);
    expect(report.backends).toHaveLength(3);
    expect(report.backends[0]).toEqual({
      backend: "b1",
      kind: "locked",
      role: "holder",
      ownerHash: lease.toJSON().ownerHash,
      label: "web-1",
      process: THIS_PROCESS,
      fence: lease.token,
      counter: lease.token,
      remainingMs: report.remainingMs,
      quarantinedMs: undefined,
    });
    const [owner = ""] = await stage.owners("key");
    expect(JSON.stringify(report)).not.toContain(secretOf(owner));
  });

  test("shows how many lockers wait, and since when the first one does", async () => {
    const { stage, ...holder } = await startedStage();
    const waiters = [await startedClient(stage), await startedClient(stage)];
    const lease = await stage.wait(holder.locker.acquire("key", { ttlMs: 60_000, keepAlive: false }));
    expect(await stage.wait(holder.locker.admin.inspect("key"))).toMatchObject({
      waiters: 0,
      waitingSince: undefined,
    });
    const since = holder.process.wallMs();
    const waits = waiters.flatMap(({ locker }) => [1, 2].map(() => locker.withLock("key", () => undefined)));
    await stage.time.advance(500);
    const report = await stage.wait(holder.locker.admin.inspect("key"));
    expect(report.waiters).toBe(2);
    expect(report.waitingSince?.getTime()).toBeCloseTo(since, -1);
    await stage.wait(lease.release());
    await stage.wait(Promise.all(waits));
    expect(await stage.wait(holder.locker.admin.inspect("key"))).toMatchObject({ waiters: 0 });
  });

  test("shows a free key with the counter that outlives its lock", async () => {
    const { stage, locker } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    await stage.wait(lease.release());
    const report = await stage.wait(locker.admin.inspect("key"));
    expect(report).toMatchObject({
      state: "free",
      counter: lease.token,
      token: undefined,
      ownerHash: undefined,
    });
    expect(report.remainingMs).toBeUndefined();
    expect(kinds(report)).toEqual(["free", "free", "free"]);
  });

  test("classifies a lock as an orphan, a rival or the holder's by the votes that its owner can still have", async () => {
    const { stage, locker } = await startedStage();
    await remains(stage, 2, "dead");
    const orphan = await stage.wait(locker.admin.inspect("key"));
    expect(orphan).toMatchObject({ state: "orphan", ownerHash: ownerHash("dead") });
    expect(kinds(orphan)).toEqual(["free", "free", "orphan"]);
    await stage.wait(locker.acquire("key", { keepAlive: false }));
    const held = await stage.wait(locker.admin.inspect("key"));
    expect(held.state).toBe("held");
    expect(kinds(held)).toEqual(["holder", "holder", "orphan"]);
    await stage.time.advance(1_100);
    await remains(stage, 0, "one");
    await remains(stage, 1, "two");
    const contended = await stage.wait(locker.admin.inspect("key"));
    expect(contended).toMatchObject({ state: "contended", ownerHash: undefined });
    expect(kinds(contended)).toEqual(["rival", "rival", "free"]);
  });

  test("says unknown when the backends that hang could make a quorum, and resolves within the deadline", async () => {
    const { stage, locker, links } = await startedStage();
    await stage.wait(locker.acquire("key"));
    links[0]?.hang();
    expect((await stage.wait(locker.admin.inspect("key"))).state).toBe("held");
    links[1]?.hang();
    const asked = locker.admin.inspect("key");
    expect(await stage.lasting(asked)).toBeLessThanOrEqual(500 + 2);
    const report = await asked;
    expect(report.state).toBe("unknown");
    expect(kinds(report)).toEqual(["fault", "fault", "possible-holder"]);
    expect(report.backends[0]).toMatchObject({ error: { code: "BACKEND_TIMEOUT" } });
  });

  test("says unknown when a restarted backend may have lost the lock", async () => {
    const { stage, locker } = await startedStage();
    const lease = await stage.wait(locker.acquire("key", { ttlMs: 10_000, keepAlive: false }));
    stage.memoryBackends[0]?.restart("lost");
    stage.memoryBackends[1]?.restart("lost");
    const report = await stage.wait(locker.admin.inspect("key"));
    expect(report.state).toBe("unknown");
    expect(lease.remainingMs).toBeGreaterThan(0);
    expect(report.backends[0]).toMatchObject({ kind: "free", blank: true });
    await stage.wait(tryWithDetails(locker, "other"));
    const { backends } = await stage.wait(locker.admin.inspect("key"));
    expect(backends[0]?.kind === "free" && backends[0].quarantinedMs).toBeGreaterThan(60_000);
  });

  test("counts a duplicate server once, and ignores a server with other settings", async () => {
    const { stage, locker } = await startedStage();
    await stage.wait(locker.acquire("key"));
    const other = stage.client({ of: [0, 1], maxValidityMs: 50_000 });
    const report = await stage.wait(other.locker.admin.inspect("key"));
    expect(kinds(report)).toEqual(["fault", "fault"]);
    expect(report.state).toBe("unknown");
    expect(report.backends[0]).toMatchObject({ error: { code: "BACKEND_METADATA_MISMATCH" } });
    const [first] = stage.memoryBackends;
    if (first === undefined)
      throw new BackendError("BACKEND_REFUSED", { backend: "none", detail: "no backend" });
    const double = { ...first, name: "double", client: {} };
    for (const lateMs of [0, 5]) {
      // Whichever of the two answers first.
      const late = faulty(first, { sleep: stage.time.sleep, random: stage.time.random });
      late.setDelay({ toMs: [lateMs, lateMs], backMs: [0, 0] });
      const twice = createLocker({
        maxValidityMs: 60_000,
        listId: internalsOf(locker).context.resolved.deployment.list.id,
        backends: [late, double, stage.memoryBackends[1] ?? first],
        ttlMs: 1_000,
        system: stage.time.process(),
      });
      const seen = await stage.wait(twice.admin.inspect("key"));
      expect(kinds(seen)).toEqual(["holder", "fault", "holder"]);
      expect(seen.backends[1]).toMatchObject({ error: { code: "BACKEND_SAME_SERVER" } });
    }
  });

  test("is refused once the locker is closed, also when it waits for an answer", async () => {
    const { stage, locker, links } = await startedStage();
    for (const link of links) link.hang();
    const asked = locker.admin.inspect("key").catch((error: unknown) => error);
    await stage.time.advance(10);
    const closing = locker.close();
    expect(await stage.wait(asked)).toBeInstanceOf(ClosedError);
    await stage.wait(closing);
    expect(await stage.error(locker.admin.inspect("key"))).toBeInstanceOf(ClosedError);
    expect(await stage.error(locker.admin.checkHealth())).toBeInstanceOf(ClosedError);
    expect(await stage.error(locker.admin.forceRelease("key"))).toBeInstanceOf(ClosedError);
    expect(await stage.error(locker.admin.raiseToken("key", 5))).toBeInstanceOf(ClosedError);
    expect(await stage.error(locker.admin.quarantine("b1"))).toBeInstanceOf(ClosedError);
    expect(await stage.error(locker.admin.list()[Symbol.asyncIterator]().next())).toBeInstanceOf(ClosedError);
    expect(await stage.atRest()).toBe(true);
  });
});
