/** A minimum hold on real servers that lose their data. */
import { expect } from "vitest";
import type { Locker, QuorumLockError } from "../../../../src/index.js";
import { initServers } from "../../../support/init-servers.js";
import { eventually, test } from "../../../support/kit.js";
import {
  describeWithAllServers,
  describeWithServer,
  describeWithServers,
} from "../../../support/servers/needs.js";
import { respCall } from "../../../support/servers/resp-call.js";
import { STOCK_PERSISTENCE } from "../../../support/servers/start-redis.js";
import { lockerOn, MIXED, SETTINGS, startAll } from "./kit.js";

const HOUR_MS = 3_600_000;

function tryJob(locker: Locker, minHoldMs = HOUR_MS): Promise<string> {
  return locker
    .tryWithLock("job", { minHoldMs }, () => undefined)
    .then(
      (ran) => (ran ? "ran" : "skipped"),
      ({ code }: QuorumLockError) => code,
    );
}

/** Resolves once the ordinary quarantines are over. */
function untilLocking(locker: Locker): Promise<unknown> {
  return locker.withLock("other", () => undefined);
}

await describeWithServers(["redis-7", "memcached-1.6.18"], "a hold", (name) => {
  test.concurrent("is skipped while any server has it, and then fails", async ({ after, locker }) => {
    const servers = await startAll([name, name, name], after);
    await initServers(servers, SETTINGS);
    const { locker: host } = await lockerOn(servers, { after, locker });
    expect(await tryJob(host)).toBe("ran");

    for (const server of servers.slice(1)) await server.restart("lost");
    await untilLocking(host);
    expect(await tryJob(host)).toBe("skipped");

    await servers[0]?.restart("lost");
    const { locker: next } = await lockerOn(servers, { after, locker });
    expect(await tryJob(next)).toBe("QUARANTINED");
  });
});

await describeWithServer("redis-7", "a hold", (name) => {
  test.concurrent("counts from a restart from a snapshot, and not from the first request", async ({
    after,
    locker,
  }) => {
    const servers = await startAll([name], after, STOCK_PERSISTENCE);
    const call = (...args: string[]) => respCall({ port: servers[0]?.port ?? 0, timeoutMs: 5_000 }, args);
    await initServers(servers, SETTINGS);
    await call("SAVE");
    await servers[0]?.restart("kept");
    await eventually("some uptime", async () =>
      /uptime_in_seconds:([4-9]|\d\d)/.test(String(await call("INFO"))),
    );

    const { locker: host } = await lockerOn(servers, { after, locker });
    const error = await host
      .tryWithLock("job", { minHoldMs: HOUR_MS }, () => 0)
      .catch((each: unknown) => each);
    expect(error).toMatchObject({ code: "QUARANTINED" });
    expect(
      Number(
        String(await call("GET", "ql:meta"))
          .split("/")
          .at(-1),
      ),
    ).toBeLessThan(Date.now() - 2_900);
  });
});

await describeWithAllServers(MIXED, "a hold on a mixed quorum", () => {
  test.concurrent("needs no init, and outlasts a quarantine on etcd, which has no clock", async ({
    after,
    locker,
  }) => {
    const servers = await startAll(MIXED, after);
    const { locker: first } = await lockerOn(servers, { after, locker });
    expect(await tryJob(first)).toBe("ran");

    await first.admin.forceRelease("job");
    await servers[0]?.restart("lost");
    await first.admin.quarantine(first.status().backends[1]?.backend ?? "");
    await eventually("all servers vote", async () => {
      await untilLocking(first);
      return (await first.admin.checkHealth()).every(
        ({ status }) => status.kind === "reply" && status.reply.kind === "in-service",
      );
    });

    const { locker: next } = await lockerOn(servers, { after, locker });
    expect(await tryJob(next)).toBe("QUARANTINED");
  });
});
