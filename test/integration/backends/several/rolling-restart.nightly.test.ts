/** Servers that restart one at a time need no operator. */
import { expect } from "vitest";
import type { ServerName } from "../../../../scripts/servers.mjs";
import type { Locker } from "../../../../src/index.js";
import { initServers } from "../../../support/init-servers.js";
import { eventually, test } from "../../../support/kit.js";
import { describeWithAllServers, describeWithServer } from "../../../support/servers/needs.js";
import { lockerOn, MIXED, SETTINGS, startAll } from "./kit.js";

/** The observer only reads, so another client must have set up the servers. */
function untilAllVote(observer: Locker): Promise<unknown> {
  return eventually("all servers vote", async () =>
    (await observer.admin.checkHealth()).every(
      ({ status }) => status.kind === "reply" && status.reply.kind === "in-service",
    ),
  );
}

for (const names of [["redis-7", "redis-7", "redis-7"], MIXED] satisfies (readonly ServerName[])[]) {
  await describeWithAllServers([...new Set(names)], `a rolling restart (${names.join(", ")})`, () => {
    test.concurrent("leaves a holder its lease", async ({ after, locker }) => {
      const servers = await startAll(names, after);
      await initServers(servers, SETTINGS);
      const holder = await lockerOn(servers, { after, locker });
      const lease = await holder.locker.acquire("job", { ttlMs: SETTINGS.maxValidityMs, keepAlive: true });

      for (const server of servers) {
        await server.restart(server.server === "etcd-3.5" ? "kept" : "lost");
        await using other = (await lockerOn(servers, { after, locker })).locker;
        await untilAllVote(other);
        expect(await other.tryAcquire("job")).toBeUndefined();
        lease.assertHeld();
      }
      await lease.extend();
    });
  });
}

await describeWithServer("redis-7", "an idle client", (name) => {
  test.concurrent("sets up a restarted server when it reconnects", async ({ after, locker, servers }) => {
    const three = await servers(3, { server: name });
    await initServers(three, SETTINGS);
    const idle = await lockerOn(three, { after, locker });
    await idle.locker.withLock("job", () => undefined);

    for (const server of three) {
      await server.restart("lost");
      await eventually("a membership", async () =>
        String(await server.cli("GET", "ql:meta")).includes("/ql;"),
      );
    }
  });
});
