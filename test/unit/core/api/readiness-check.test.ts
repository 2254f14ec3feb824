import { expect, test } from "vitest";
import { createMetricsExporter } from "../../../../src/integrations/prometheus.js";
import { AILMENTS, makeAiling } from "../locker/ailing-backend.js";
import { createStage, wipe, startedClient } from "../locker/stage.js";

const PERIOD_MS = 5_000;

/** A new process on a running deployment. */
async function setUp() {
  const stage = createStage();
  await startedClient(stage);
  const servers = [makeAiling(stage, 0), makeAiling(stage, 1)] as const;
  const client = stage.client({ ttlMs: 30_000 });
  const states = () => client.locker.status().backends.map(({ state }) => state);
  async function probe(): Promise<string> {
    const result = await stage.wait(
      client.locker.checkReadiness().then(
        () => "ready",
        ({ code }) => code,
      ),
    );
    await stage.time.advance(PERIOD_MS);
    return result;
  }
  return { ...client, stage, servers, states, probe };
}

test.for(AILMENTS)("a process that never locks is ready unless a majority is %s", async (ailment) => {
  const { servers, states, probe } = await setUp();
  for (const server of servers) server.ailment = ailment;
  expect(await probe()).toBe("NO_QUORUM");

  servers[1].ailment = undefined;
  expect([await probe(), ...states()]).toEqual(["ready", "faulty", "voting", "voting"]);
  servers[0].ailment = undefined;
  expect([await probe(), ...states()]).toEqual(["ready", "voting", "voting", "voting"]);

  for (const server of servers) server.ailment = ailment;
  expect(await probe()).toBe("NO_QUORUM");
});

test("new servers become ready without traffic, even if each call times out early", async () => {
  const stage = createStage();
  wipe(stage);
  const { locker } = stage.client();
  expect((await stage.error(locker.checkReadiness({ timeoutMs: 100 }))).code).toBe("QUARANTINED");
  await stage.time.advance(70_000);
  await stage.wait(locker.checkReadiness({ timeoutMs: 100 }));
});

test("a check ends at its timeout, and doesn't blame servers that are only slower than that", async () => {
  const { stage, locker, links, events } = await setUp();
  for (const link of links) link.setDelay({ toMs: [100, 100], backMs: [100, 100] });
  const checking = locker.checkReadiness({ timeoutMs: 50 });
  expect(await stage.lasting(checking)).toBe(50);
  await expect(checking).rejects.toThrow("the readiness check timed out after");

  await stage.wait(locker.checkReadiness());
  expect(events("backendError")).toEqual([]);
});

test("a server that never answers doesn't hold up the check, and is then reported", async () => {
  const { stage, locker, links, states, probe } = await setUp();
  await probe();
  links[0]?.hang();
  expect(await stage.lasting(locker.checkReadiness())).toBeLessThan(500);
  await stage.time.advance(PERIOD_MS);
  expect(states()).toEqual(["faulty", "voting", "voting"]);
});

test("a server that is far slower than the quorum is tested too", async () => {
  const { servers, links, states, probe } = await setUp();
  await probe();
  links[0]?.setDelay({ toMs: [300, 300], backMs: [300, 300] });
  servers[0].ailment = "full";
  await probe();
  expect(states()[0]).toBe("faulty");
});

test("replicas that are probed all the time take one lock a second each, on one key each", async () => {
  const { stage, servers } = await setUp();
  const replicas = Array.from({ length: 20 }, () => stage.client());
  const checks: Promise<void>[] = [];
  for (let ms = 0; ms < 2_900; ms += 100) {
    checks.push(...replicas.map(({ locker }) => locker.checkReadiness()));
    await stage.time.advance(100);
  }
  await stage.wait(Promise.all(checks));

  const { granted } = servers[0];
  expect([granted.length, new Set(granted).size]).toEqual([60, 20]);
  expect(await stage.owners(granted[0] ?? "")).toEqual([undefined, undefined, undefined]);
});

test("a server that was full must store a new key to recover", async () => {
  const { servers, probe } = await setUp();
  for (const ailment of [undefined, "full", undefined] as const) {
    servers[0].ailment = ailment;
    await probe();
  }
  expect(new Set(servers[0].granted).size).toBe(2);
});

test("a lock that is left on the test key doesn't make the process unready", async () => {
  const { stage, servers, probe } = await setUp();
  await probe();
  await stage.wait(stage.client().locker.acquire(servers[0].granted[0] ?? ""));
  expect(await probe()).toBe("ready");
});

test("a check is not a lock in events and metrics", async () => {
  const { locker, links, heard, probe } = await setUp();
  const exporter = createMetricsExporter(locker);
  const lockMetrics = () => exporter.text().match(/^dlock_lock_.*/gm);
  const before = lockMetrics();
  await probe();
  for (const link of links) link.kill();
  await probe();
  expect(new Set(heard.map(({ name }) => name))).toEqual(new Set(["backendError", "warning"]));
  expect(lockMetrics()).toEqual(before);
});

test("a check doesn't wait behind a burst of calls", async () => {
  const { stage, locker, links, probe } = await setUp();
  await probe();
  // A lock takes two requests here, a read and a write.
  for (const link of links) link.setDelay({ toMs: [200, 200], backMs: [0, 0] });
  for (let i = 0; i < 600; i++) void locker.acquire(`order-${i}`, { waitMs: 60_000 });

  expect(await stage.lasting(locker.checkReadiness())).toBeLessThan(1_000);
  expect(locker.status().waiters).toBeGreaterThan(100);
});

test("a late test lock doesn't matter if another lock is granted during the check", async () => {
  const { stage, locker, links, probe } = await setUp();
  await probe();
  for (const link of links) link.setDelay({ toMs: [200, 200], backMs: [0, 0] });
  void locker.acquire("order");
  await stage.time.advance(300);

  await stage.wait(locker.checkReadiness({ timeoutMs: 150 }));
  expect((await stage.error(locker.checkReadiness({ timeoutMs: 150 }))).code).toBe("NO_QUORUM");
});

test("a draining locker is unready at once", async () => {
  const { stage, locker, probe } = await setUp();
  await stage.wait(Promise.all([locker.acquire("key"), locker.checkReadiness()]));
  const closing = locker.close({ drainMs: 20_000 });
  expect([await probe(), await probe()]).toEqual(["CLOSED", "CLOSED"]);
  await stage.wait(closing);
  expect(await stage.atRest()).toBe(true);
});

test.for([{ timeoutMs: 0 }, { waitMs: 1 }])("the options %o are rejected", async (options) => {
  const { locker } = createStage().client();
  await expect(locker.checkReadiness(options as never)).rejects.toMatchObject({ code: "INVALID_OPTION" });
});
