/**
 * Providers forbid some of the functions that identify a server. A loss of data must be noticed without them.
 */
import { expect } from "vitest";
import { mysql } from "../../../../src/backends/mysql.js";
import { postgres } from "../../../../src/backends/postgres.js";
import { identify } from "../../../../src/backends/postgres/identity.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { eventualFault, eventually, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { askPostgres } from "../../cli/with-servers.js";
import { auroraInstance, auroraVolume, LIKE_AURORA, rejecting } from "../managed/profiles.js";
import { as, test } from "./kit.js";

/** A request only waits a second for its connection, which a busy machine may exceed. */
async function connected(session: BackendSession): Promise<BackendSession> {
  await eventually("it is connected", () => session.peek());
  return session;
}

async function stateOf(session: BackendSession): Promise<string> {
  return (await (await connected(session)).status()).kind;
}

await describeWithServer("postgres", "a server with restricted functions", () => {
  test.concurrent("Aurora is quarantined on another instance or volume, but not after a restart", async ({
    postgresServer,
    pool,
    session,
  }) => {
    const server = await postgresServer();
    const open = () => session(postgres(pool(server)));
    await askPostgres(server.url, LIKE_AURORA);
    await putInService(await connected(open()));

    await server.restart("kept");
    expect(await stateOf(open())).toBe("in-service");

    const expectQuarantineAfter = async (change: string): Promise<void> => {
      await askPostgres(server.url, change);
      expect(await stateOf(open()), change).toBe("quarantined");
      await putInService(await connected(open()));
    };
    await expectQuarantineAfter(auroraInstance("writer-in-another-region"));
    // A restore, which has been given the name of the original.
    await expectQuarantineAfter(auroraVolume("0/12F8A420"));

    // A client that can't see the volume agrees with the others, and still notices another instance.
    await askPostgres(server.url, "DROP FUNCTION aurora_volume_logical_start_lsn");
    expect(await stateOf(open())).toBe("in-service");
    await expectQuarantineAfter(auroraInstance("writer-2"));
  });

  test.concurrent("Neon is quarantined on another branch", async ({ postgresServer, pool, session }) => {
    const server = await postgresServer();
    const open = (branch: string) =>
      session(postgres(pool(server, { options: `-c neon.timeline_id=${branch}` })));
    await putInService(await connected(open("main")));
    expect(await stateOf(open("main"))).toBe("in-service");
    expect(await stateOf(open("restored"))).toBe("quarantined");
    const { findings } = await (await connected(open("main"))).checkHealth();
    expect(findings).toContainEqual({ level: "good", topic: "durability", text: "durable: Neon's storage" });
  });

  test.concurrent("any other is quarantined after every restart, and the last resort is named", async ({
    postgresServer,
    pool,
    session,
  }) => {
    const server = await postgresServer();
    const open = () => session(postgres(pool(as("app", server))));
    await askPostgres(
      server.url,
      "CREATE ROLE app LOGIN; GRANT CREATE ON DATABASE postgres TO app; REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC",
    );
    await putInService(await connected(open()));
    const { findings } = await (await connected(open())).checkHealth();
    expect(findings.filter(({ level }) => level !== "good")).toMatchObject([
      { level: "warning", text: expect.stringContaining("permission denied for function pg_control_system") },
    ]);

    await server.restart("kept");
    expect(await stateOf(open())).toBe("quarantined");

    await askPostgres(server.url, rejecting("pg_postmaster_start_time()", "timestamptz", "'not here'"));
    const refused = open();
    await eventualFault(
      () => refused.status(),
      "BACKEND_UNSUPPORTED",
      /rejects .*pg_postmaster_start_time.*not here/,
    );
  });
});

test("a server whose functions all return null is identified by its start time", async () => {
  const ask = async (sql: string) => [
    sql.includes("pg_control_system") ? ["1", "7", null] : ["1", "unknown", "1798"],
  ];
  expect(await identify("b", ask)).toMatchObject({
    origin: "unknown.1798",
    fallbackReason: "it reports neither a timeline nor an instance",
  });
});

test.for([postgres, mysql])("a postgres.js or Bun SQL client is pointed to the URL", (adapter) => {
  const sql = Object.assign(() => undefined, { unsafe: () => undefined, options: { pass: "hunter2" } });
  expect(() => adapter(sql as never)).toThrow(/give the server's URL to openLocker/);
});
