/**
 * What the example service answers. test/chaos/service shows why it needs its lock, and adds load and
 * outages.
 */
import { expect, onTestFinished, test, vi } from "vitest";
import { openLocker } from "../../../src/config/index.js";
import { freePort } from "../../support/servers/free-port.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import { startPgbouncer } from "../../support/servers/start-pgbouncer.js";
import { idsFrom, startCustomers } from "./customers.js";
import { startReplica, SYNCED } from "./replica.js";

await describeWithAllServers(["postgres", "pgbouncer"], "the example service", () => {
  test("sweeps past broken customers, respects support's changes, and finishes its requests after SIGTERM", async () => {
    const customers = await startCustomers(40);
    const pooler = await startPgbouncer(customers.database.port, { poolSize: 20 });
    onTestFinished(() => pooler.stop());
    const urls = { QUORUM_LOCK_BACKENDS: pooler.url, DATABASE_URL: pooler.url };
    const replica = await startReplica(await freePort(), {
      ...customers.env,
      ...urls,
      DASHBOARD_PASSWORD: "secret",
    });
    await using locker = await openLocker({ backends: [pooler.url] });

    for (const id of ["01", -1, 0.5, undefined]) expect(await replica.notify(id)).toBe("400 invalid");
    expect(await replica.notify(41)).toBe("200 ignored");
    expect(await locker.withLock("customer:1", () => replica.notify(1))).toBe("409 try-again");

    const openPage = (login: string): Promise<Response> =>
      fetch(`${replica.url}/locks/`, { headers: { authorization: `Basic ${btoa(login)}` } });
    expect((await openPage("operator:wrong")).status).toBe(401);
    expect((await openPage("operator:secret")).status).toBe(200);

    // Support takes a customer off billing after the sweep has chosen it.
    const broken = idsFrom(11, 30);
    for (const id of broken) customers.broken.add(id);
    const hanging = customers.holdReply(4);
    await locker.withLock("customer:2", async () => {
      await customers.loseWebhooks([2, 4, ...broken, 3]);
      const isChosen = "SELECT FROM customers WHERE id = 2 AND sweep_at > now()";
      await vi.waitUntil(async () => (await customers.query(isChosen)).length > 0, 30_000);
      await customers.query("UPDATE customers SET subscription = NULL, plan = 'free' WHERE id = 2");
    });
    await vi.waitUntil(async () => (await customers.audit([3])).length === 0, 20_000);
    expect(replica.log).not.toContain("customer 4 will be retried");
    (await hanging)();
    expect(await customers.query("SELECT plan FROM customers WHERE id = 2")).toEqual([{ plan: "free" }]);

    // This request is blocked until the replica has stopped listening.
    customers.changePlan(1);
    const held = customers.holdReply(1);
    const inFlight = replica.notify(1);
    const sendReply = await held;
    const exitCode = replica.stop();
    await vi.waitUntil(async () => !(await replica.isReady()), 30_000);
    sendReply();
    expect([await inFlight, await exitCode, await customers.audit([1])]).toEqual([SYNCED, 0, []]);
    expect([await locker.isLocked("customer:1"), await locker.isLocked("sweep")]).toEqual([false, false]);
  });
});
