/** What a host learns of the run that holds its key, and how long that takes. */
import { describe, expect, test } from "vitest";
import { internalsOf } from "../../../../../src/core/locker/internals.js";
import { findFailedRun } from "../../../../../src/operator/cli/run/failed-run.js";
import { createStage, startedClient } from "../../../core/locker/stage.js";
import { recordKeyOn, RUN_OPTIONS, runOn, sessionOn, startedRun } from "./started-run.js";

describe.each([
  { minHoldMs: 600_000, ttlMs: 1_000 },
  { minHoldMs: 600_000, ttlMs: 30_000 },
  { minHoldMs: 2_000, ttlMs: 30_000 },
  { minHoldMs: 2_000, ttlMs: 600_000 },
])("with a hold of $minHoldMs ms and a TTL of $ttlMs ms", (times) => {
  const leaseMs = Math.min(times.ttlMs, RUN_OPTIONS.maxValidityMs);
  const AFTER_SHORT_HOLD_MS = 3_000;

  test("a live run is skipped, once its record has been renewed", async () => {
    const { stage, find } = await startedRun(times);
    const found = find();
    const waitedMs = await stage.lasting(found);
    expect(await found).toBeUndefined();
    expect(waitedMs).toBeGreaterThan(leaseMs / 4);
    expect(waitedMs).toBeLessThan(leaseMs / 3 + 2_000);
  });

  test("a killed run has failed, once its record has expired", async () => {
    const { stage, find, kill } = await startedRun(times);
    await stage.time.advance(AFTER_SHORT_HOLD_MS);
    kill();
    const found = find();
    expect(await stage.lasting(found)).toBeLessThan(leaseMs + 1_000);
    const isStillLocked = Math.max(times.minHoldMs, times.ttlMs) > 30_000;
    expect(await found).toMatchObject({ remainingMs: isStillLocked ? expect.any(Number) : undefined });
  });

  test.each(["succeeds", "fails"])("the wait ends when the run %s", async (end) => {
    const { stage, run, held, find } = await startedRun(times);
    await stage.time.advance(AFTER_SHORT_HOLD_MS);
    const found = find();
    await stage.time.advance(100);

    if (end === "succeeds") await stage.wait(run.recordSuccess());
    await stage.wait(run.end());
    await stage.wait(held.release({ hasStarted: true }));
    expect(await stage.lasting(found)).toBeLessThan(600);
    expect((await found) !== undefined).toBe(end === "fails");
  });

  test("a success is skipped at once, even if it came after the hold", async () => {
    const { stage, run, find } = await startedRun(times);
    await stage.time.advance(AFTER_SHORT_HOLD_MS);
    await stage.wait(run.recordSuccess());
    await stage.time.advance(100);
    const found = find();
    expect([await stage.lasting(found), await found]).toEqual([0, undefined]);
  });
});

const DEFAULT_TTL = { ttlMs: 30_000 };

describe.each(["live", "killed"])("a %s run is recognized", (kind) => {
  async function started() {
    const world = await startedRun(DEFAULT_TTL);
    if (kind === "killed") world.kill();
    return world;
  }

  test.each(["kill", "hang"] as const)("without one server (%s)", async (fault) => {
    const { late, looksFailed } = await started();
    late.links[0]?.[fault]();
    expect(await looksFailed()).toBe(kind === "killed");
  });

  test("if the servers' delays vary by more than the time between two reads", async () => {
    const { late, looksFailed } = await started();
    for (const link of late.links) link.setDelay({ toMs: [1, 900], backMs: [1, 900] });
    expect(await looksFailed()).toBe(kind === "killed");
  });

  test("after an outage that is shorter than its record", async () => {
    const { stage, late, find } = await started();
    const found = find();
    await stage.time.advance(1_000);
    for (const link of late.links) link.kill();
    await stage.time.advance(12_000);
    for (const link of late.links) link.revive();
    expect((await stage.wait(found)) !== undefined).toBe(kind === "killed");
  });
});

test("a server whose clock is read a little early doesn't make a killed run look renewed", async () => {
  const { stage, find, kill } = await startedRun(DEFAULT_TTL);
  kill();
  const found = find();
  await stage.time.advance(2_200);
  stage.aheadMs.fill(-900);
  expect(await stage.wait(found)).toBeDefined();
});

describe("on a store that restarts its TTLs", () => {
  const LIKE_ETCD = { restartsTtls: true };

  test.each([0, 1_000, 5_000])("an election that adds %i ms doesn't revive a killed run", async (addedMs) => {
    const { stage, late, find, kill } = await startedRun(DEFAULT_TTL, LIKE_ETCD);
    kill();
    const found = find();
    await stage.time.advance(14_000);
    stage.aheadMs.fill(-14_000 - addedMs);
    const { job } = await stage.wait(late.locker.admin.inspect("k"));
    expect([job, await stage.wait(found)]).toEqual(["running", expect.anything()]);
  });

  test.each([
    { elections: 2, kind: "failed" },
    { elections: 9, kind: "unconfirmed" },
  ])("after $elections elections, a killed run is $kind", async ({ elections, kind }) => {
    const { stage, find, kill } = await startedRun(DEFAULT_TTL, LIKE_ETCD);
    kill();
    const found = find();
    for (let i = 1; i <= elections; i++) {
      await stage.time.advance(14_000);
      stage.aheadMs.fill(-14_000 * i);
    }
    expect(await stage.wait(found)).toMatchObject({ kind });
  });

  test("a live run is skipped after one renewal", async () => {
    const { stage, find } = await startedRun(DEFAULT_TTL, LIKE_ETCD);
    const found = find();
    expect(await stage.lasting(found)).toBeLessThan(12_000);
    expect(await found).toBeUndefined();
  });

  test("a success is skipped at once, even if it came after the hold", async () => {
    const { stage, run, find } = await startedRun({ minHoldMs: 2_000, ...DEFAULT_TTL }, LIKE_ETCD);
    await stage.time.advance(3_000);
    await stage.wait(run.recordSuccess());
    const found = find();
    expect([await stage.lasting(found), await found]).toEqual([0, undefined]);
  });
});

test("a live run is skipped, although a server has granted its record late, with a higher fence", async () => {
  const stage = createStage();
  const [{ locker, links }, late] = [
    await startedClient(stage, RUN_OPTIONS),
    await startedClient(stage, RUN_OPTIONS),
  ];
  links[2]?.hang();
  await stage.wait(runOn(locker, DEFAULT_TTL).start());
  await stage.time.advance(1_500);
  links[2]?.resume();
  await stage.time.advance(100);
  late.links[0]?.kill();

  const found = findFailedRun(internalsOf(late.locker).engine, "k", new AbortController().signal);
  expect(await stage.lasting(found)).toBeLessThan(22_000);
  expect(await found).toBeUndefined();
});

describe("a killed run's last renewal is no sign of life", () => {
  async function killedRun() {
    const world = await startedRun(DEFAULT_TTL);
    const { stage } = world;
    world.kill();
    const key = await recordKeyOn(stage);
    const { lock, counter } = await stage.wait(stage.session(0).inspect(key));
    const renewal = { key, owner: lock?.owner ?? "", ttlMs: 30_000, token: counter + 1n, mayHeal: false };
    return { ...world, renew: (server: number) => stage.wait(sessionOn(stage, server).extend(renewal)) };
  }

  test.each([0, 1, 2])("if it arrives late on server %i", async (lateServer) => {
    const { stage, find, renew } = await killedRun();
    for (const server of [0, 1, 2]) if (server !== lateServer) await renew(server);
    const found = find();
    await stage.time.advance(2_000);
    await renew(lateServer);
    expect(await stage.wait(found)).toMatchObject({ kind: "failed" });
  });

  test("if it has only reached a server that answers late", async () => {
    const { stage, late, find, renew } = await killedRun();
    await renew(0);
    late.links[0]?.hang();
    const found = find();
    await stage.time.advance(700);
    late.links[0]?.resume();
    late.links[2]?.kill();
    expect(await stage.wait(found)).toMatchObject({ kind: "failed" });
  });
});

describe("a record that is renewed without a rise, as by version 0.4.0,", () => {
  async function oldRun() {
    const world = await startedRun(DEFAULT_TTL);
    const { stage } = world;
    world.kill();
    const key = await recordKeyOn(stage);
    const { lock, counter: token } = await stage.wait(stage.session(0).inspect(key));
    const extend = (ttlMs: number) =>
      Promise.all(
        [0, 1, 2].map((i) =>
          sessionOn(stage, i).extend({ key, owner: lock?.owner ?? "", ttlMs, token, mayHeal: false }),
        ),
      );
    async function live(forMs: number): Promise<void> {
      for (let ms = 0; ms < forMs; ms += 10_000) await extend(30_000).then(() => stage.time.sleep(10_000));
    }
    return { ...world, live, succeed: () => extend(600_000) };
  }

  test("is unconfirmed after four times maxValidityMs", async () => {
    const { stage, find, live } = await oldRun();
    void live(200_000);
    const found = find();
    expect(Math.floor((await stage.lasting(found)) / 1_000)).toBe(120);
    expect(await found).toMatchObject({ kind: "unconfirmed" });
  });

  test("is skipped if its run succeeds before that", async () => {
    const { stage, find, live, succeed } = await oldRun();
    void live(110_000).then(succeed);
    expect(await stage.wait(find())).toBeUndefined();
  });
});

test("an outage that outlasts the record is reported", async () => {
  const { stage, late, find } = await startedRun(DEFAULT_TTL);
  const found = find();
  await stage.time.advance(1_000);
  for (const link of late.links) link.hang();
  expect(await stage.lasting(found.catch(() => undefined))).toBeLessThan(35_000);
  await expect(found).rejects.toMatchObject({ code: "NO_QUORUM" });
});

test.each(["answer", "hang"])("a signal ends the wait at once, while the servers %s", async (servers) => {
  const { stage, late, find } = await startedRun(DEFAULT_TTL);
  const controller = new AbortController();
  const found = find(controller.signal);
  if (servers === "hang") for (const link of late.links) link.hang();
  await stage.time.advance(700);
  controller.abort();
  expect(await stage.lasting(found.catch(() => undefined))).toBe(0);
  await expect(found).rejects.toMatchObject({ code: "ABORTED" });
});

test("a run that was killed after its hold has failed, even if the next run has started by then", async () => {
  const { stage, find, kill } = await startedRun({ minHoldMs: 2_000, ...DEFAULT_TTL });
  await stage.time.advance(3_000);
  kill();
  const found = find();
  const next = await startedClient(stage, RUN_OPTIONS);
  await stage.wait(next.locker.admin.forceRelease("k"));
  await stage.wait(runOn(next.locker).start());
  expect(await stage.wait(found)).toMatchObject({ remainingMs: undefined });
});

test.each(["another run wins", "nobody has won yet"])(
  "an attempt that gives up is no failed run, if %s",
  async (outcome) => {
    const { stage, find, kill } = await startedRun(DEFAULT_TTL);
    const recordKey = await recordKeyOn(stage);
    const remove = (key: string, servers: readonly number[]) =>
      stage.wait(Promise.all(servers.map((i) => stage.session(i).forceRelease(key))));
    const winner = await startedClient(stage, RUN_OPTIONS);
    // What is left looks like an attempt: a record, and the vote of one server.
    kill();
    await remove("k", [1, 2]);
    const found = find();
    await stage.time.advance(100);

    await remove("k", [0]);
    await remove(recordKey, [0, 1, 2]);
    if (outcome === "another run wins") await stage.wait(runOn(winner.locker).start());
    expect(await stage.wait(found)).toBeUndefined();
  },
);

test("a callback's hold is skipped at once", async () => {
  const { stage, late, find } = await startedRun();
  await stage.wait(late.locker.admin.forceRelease("k"));
  await stage.wait(late.locker.tryWithLock("k", { minHoldMs: 60_000 }, () => undefined));
  const found = find();
  expect([await stage.lasting(found), await found]).toEqual([0, undefined]);
});
