import { expect } from "vitest";
import { OneServerRule } from "../../../../src/backends/mysql/one-server.js";
import { mysql } from "../../../../src/backends/mysql.js";
import { DEPLOYMENT, expectFault, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { test, type Kit } from "./kit.js";

const NAMED = /several writable servers.*use the address of a single server/;

test("the first request detects two servers behind a round-robin router", async () => {
  const left: string[] = [];
  const behind = (...origins: readonly string[]): (() => Promise<{ origin: string; end(): unknown }>) => {
    let turn = 0;
    return async () => {
      const origin = origins[turn++ % origins.length] ?? "";
      left.push(origin);
      return { origin, end: () => left.splice(left.indexOf(origin), 1) };
    };
  };
  await expect(new OneServerRule("db", DEPLOYMENT.quarantineMs).open(behind("s1", "s2"))).rejects.toThrow(
    NAMED,
  );
  expect(left).toEqual([]);
  const rule = new OneServerRule("db", DEPLOYMENT.quarantineMs);
  // After a failover all connections lead to the new primary.
  for (const origin of ["s1", "s2"]) expect(await rule.open(behind(origin))).toMatchObject({ origin });
  expect(left).toEqual(["s1", "s2"]);
});

/** Two clients that see the same rows, each on a server of its own as far as its `server_id` shows. */
async function clientsOfTwoServers({
  mysqlServer,
  pool,
  session,
}: Pick<Kit, "mysqlServer" | "pool" | "session">): Promise<readonly [BackendSession, BackendSession]> {
  const server = await mysqlServer("mariadb", ["--server-id=1"]);
  const one = session(mysql(pool(server), { maxConnections: 1 }));
  await putInService(one);
  await pool(server).query("SET GLOBAL server_id = 2");
  return [one, session(mysql(pool(server)))];
}

await describeWithServer("mariadb", "another server's metadata record", () => {
  test("counts as a switchover and back when it is found once", async ({ mysqlServer, pool, session }) => {
    const [idle, other] = await clientsOfTwoServers({ mysqlServer, pool, session });
    await other.status();

    const replies = await Promise.all([idle.status(), idle.status(), idle.status()]);
    expect(replies.map(({ kind }) => kind)).toEqual(["quarantined", "quarantined", "quarantined"]);
    await putInService(idle);
  });

  test("reveals a Galera cluster when it comes back within one quarantine", async ({
    mysqlServer,
    pool,
    session,
  }) => {
    const [one, other] = await clientsOfTwoServers({ mysqlServer, pool, session });
    await other.status();
    await one.status();

    // The other client is the first to find a second takeover.
    await expectFault(other.status(), "BACKEND_UNSUPPORTED", NAMED);
  });
});
