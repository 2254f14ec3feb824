/**
 * A bad day for examples/sync-service.mjs. Each phase has its own servers and replicas, so `-t` can run it
 * alone.
 */
import { setTimeout as sleep } from "node:timers/promises";
import mysql from "mysql2/promise";
import { expect, onTestFinished, test } from "vitest";
import { SYNCED } from "../../package/examples/replica.js";
import { QUORUM } from "../../package/first-pages.js";
import { figure } from "../../support/kit.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import { startServer, type RunningServer } from "../../support/servers/start-server.js";
import { createQueue, startThrottle } from "../../support/servers/throttle.mjs";
import { MINUTE_MS, startService, type Service } from "./service.js";
import { startAsDocumented } from "./start-as-documented.js";

const UNAVAILABLE = "503 try-again";
/**
 * About two seconds of work for the slow servers. Hundreds would test the processors of this machine instead.
 */
const BURST = 60;
const LOST_WEBHOOKS = 500;
const OVERLOAD = { factor: 4, lastsMs: 40_000, minGoodput: 0.4, recoveryMs: 10_000 };

interface Slowness {
  /** For Redis, etcd and memcached. */
  readonly msPerKey: readonly [number, number, number];
  /** Their requests wait in one queue, so none of them can fall behind the others. */
  readonly sharesQueue?: boolean;
}

/**
 * Locks are granted at the pace of the fastest quorum. A slower server's backlog then grows until its votes
 * come too late to count, and the operator must learn that no server may fail now.
 */
const OVERLOADS: readonly { of: string; slowness: Slowness; alerts: readonly string[] }[] = [
  { of: "all servers alike", slowness: { msPerKey: [10, 10, 10], sharesQueue: true }, alerts: [] },
  { of: "etcd above all", slowness: { msPerKey: [30, 45, 30] }, alerts: ["LockServerDown"] },
];

await describeWithAllServers([...QUORUM, "postgres", "mariadb", "prometheus"], "the example service", () => {
  test("stays ready during a burst", async () => {
    // Far slower servers would need too long for the first attempts of a burst, which no limit holds back.
    const service = await startOnSlowServers({ msPerKey: [10, 10, 10] });
    service.startProbes();

    const responses = await Promise.all(Array.from({ length: BURST }, () => service.webhook()));
    expect(responses).toContain(SYNCED);
    expect(responses.filter((response) => response !== SYNCED && response !== UNAVAILABLE)).toEqual([]);

    await service.expectRecovery();
    expect(service.failedProbes).toEqual([]);
  });

  test.for(OVERLOADS)(
    "keeps syncing, and stays ready, in an overload of $of",
    async ({ slowness, alerts }) => {
      const service = await startOnSlowServers(slowness);
      service.startProbes();
      await measureCapacity(service); // new replicas are slow at first
      const capacity = await measureCapacity(service);

      const responses = await service.trafficDuring(sleep(OVERLOAD.lastsMs), OVERLOAD.factor * capacity);
      // The first requests find the queues empty, and the last ones have no successors to compete with.
      const middle = responses.slice(responses.length / 4, -responses.length / 4);
      const goodput =
        (OVERLOAD.factor * middle.filter((response) => response === SYNCED).length) / middle.length;
      figure(
        "goodput in an overload",
        `${Math.round(100 * goodput)}% of ${Math.round(capacity)} webhooks a second`,
      );
      expect.soft(goodput).toBeGreaterThan(OVERLOAD.minGoodput);
      expect(responses).toContain(UNAVAILABLE);
      // A check that waited behind the webhooks would often take its whole five seconds.
      const lateProbes = service.probesMs.filter((ms) => ms >= 5_000);
      expect(lateProbes.length).toBeLessThan(service.probesMs.length / 10);

      // The servers stay slow, and the load drops to about half of their capacity.
      await service.trafficDuring(sleep(OVERLOAD.recoveryMs));
      await service.expectRecovery(alerts);
      expect(service.failedProbes).toEqual([]);
    },
  );

  test("warns about one dead server, and only pages for a second", async () => {
    const [redis, etcd, memcached] = await startQuorum();
    const service = await startService([redis, etcd, memcached]);
    service.startProbes();
    const untilFired = (name: string): Promise<void> =>
      service.until(name, async () => (await service.alerts.fired()).includes(name));
    const readiness = (): Promise<boolean[]> =>
      Promise.all(service.replicas.map((replica) => replica.isReady()));

    await redis.kill();
    await service.expectAllSyncedDuring(untilFired("LockServerDown"));
    expect(await service.alerts.fired()).toEqual(["LockServerDown"]);
    expect(service.failedProbes).toEqual([]);

    await etcd.kill();
    const responses = await service.trafficDuring(
      Promise.all(["LocksUnavailable", "LockLost"].map(untilFired)),
    );
    expect([...new Set(responses)]).toEqual([UNAVAILABLE]);
    expect(await readiness()).toEqual([false, false, false]);

    await Promise.all([redis.restart("lost"), etcd.restart("kept")]);
    await service.until("ready replicas", async () => !(await readiness()).includes(false));
    await service.expectRecovery(["LockLost", "LockServerDown", "LocksUnavailable"]);
  });

  // A read-only MariaDB even refuses an attempt on a held key, so the standbys notice. There are no
  // webhooks or probes either, because any lock that a standby is granted would clear its alert.
  test("has no alert left after a read-only moment", async () => {
    const database = await startMariadb();
    // A standby takes several real seconds to notice the recovery, which must be less than a minute of the
    // rules.
    const service = await startService([database], 4 * MINUTE_MS);
    const standbys = service.replicas.filter(({ log }) => !log.includes("leading"));

    await database.setReadOnly(true);
    await service.until("a standby's refused attempt", () =>
      standbys.some(({ log }) => /read-only/.test(log.join())),
    );
    await database.setReadOnly(false);

    await service.untilAlertsClear();
    await service.expectRecovery();
  });

  test("fails no request during a rolling deployment", async () => {
    const servers = await startQuorum();
    const service = await startService(servers);
    service.startProbes();

    // The first leader is stopped in the middle of these.
    await service.loseWebhooks(LOST_WEBHOOKS);
    await service.until("the sweep", async () => (await service.unswept()) < LOST_WEBHOOKS);
    await service.expectAllSyncedDuring(service.deploy(servers));

    await service.expectRecovery();
    expect(service.failedProbes).toEqual([]);
  });
});

function startQuorum(): Promise<[RunningServer, RunningServer, RunningServer]> {
  const [redis, etcd, memcached] = QUORUM;
  return Promise.all([startAsDocumented(redis), startAsDocumented(etcd), startAsDocumented(memcached)]);
}

/**
 * A request's cost depends on its keys, so batching doesn't raise the capacity, and a light load is enough to
 * exceed it.
 */
async function startOnSlowServers({ msPerKey, sharesQueue = false }: Slowness): Promise<Service> {
  const weightOf = (bytes: Buffer): number => new Set(bytes.toString("latin1").match(/customer:\d+/g)).size;
  const servers = await startQuorum();
  const queue = sharesQueue ? createQueue() : undefined;
  const throttles = await Promise.all(
    servers.map((server) => startThrottle(server, { after: onTestFinished, weightOf, queue })),
  );
  const service = await startService(throttles);
  for (const [i, throttle] of throttles.entries()) throttle.costMs = msPerKey[i] as number;
  return service;
}

/** Webhooks per second, from a few senders that each wait for their response. */
async function measureCapacity(service: Service): Promise<number> {
  const [senders, webhooksEach] = [6, 8];
  const sender = async (): Promise<void> => {
    for (let i = 0; i < webhooksEach; i++) expect(await service.webhook()).toBe(SYNCED);
  };
  const startMs = performance.now();
  await Promise.all(Array.from({ length: senders }, sender));
  return (1_000 * senders * webhooksEach) / (performance.now() - startMs);
}

/** With a user of its own, because `read_only` doesn't apply to an administrator. */
async function startMariadb() {
  const server = await startServer("mariadb");
  onTestFinished(() => server.stop());
  const admin = await mysql.createConnection(server.url);
  onTestFinished(() => admin.end());

  const url = Object.assign(new URL(server.url), { username: "app", password: "secret" });
  await admin.query(`GRANT ALL ON ${url.pathname.slice(1)}.* TO app@'%' IDENTIFIED BY 'secret'`);
  return { url: url.href, setReadOnly: (isOn: boolean) => admin.query(`SET GLOBAL read_only = ${isOn}`) };
}
