/** Our table must not break the application's backups unnoticed. */
import { expect } from "vitest";
import { describeWithServer } from "../../support/servers/needs.js";
import { askPostgres, test } from "./with-servers.js";

const APPLICATION = `CREATE ROLE app LOGIN; GRANT CREATE ON DATABASE postgres TO app; GRANT ALL ON SCHEMA public TO app;
  CREATE ROLE archivist LOGIN; CREATE ROLE readers; CREATE ROLE "Night Shift" LOGIN IN ROLE readers;
  CREATE ROLE reads_all LOGIN IN ROLE pg_read_all_data; CREATE ROLE reads_one LOGIN; CREATE ROLE stranger LOGIN; SET ROLE app`;
const TABLES =
  "CREATE TABLE orders (id int); CREATE TABLE users (id int); GRANT SELECT ON users TO reads_one";

const TENANT =
  "RESET ROLE; CREATE ROLE tenant LOGIN; CREATE SCHEMA AUTHORIZATION tenant; SET ROLE tenant; CREATE TABLE tenant.notes ()";

const SETUPS = {
  "existing tables": `${TABLES}; GRANT SELECT ON ALL TABLES IN SCHEMA public TO archivist, readers; ${TENANT}`,
  "future tables": "ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT ON TABLES TO archivist, readers",
};

/** What pg_dump does first with each table. */
const DUMP = "BEGIN; LOCK TABLE quorum_lock.quorum_lock IN ACCESS SHARE MODE";
const NAMED = `: "Night Shift" and archivist can read the application's tables but not`;

await describeWithServer("postgres", "a role that dumps the database", (server) => {
  test.concurrent.for(Object.entries(SETUPS))(
    "and may read %s is named by check and by the first lock, with a statement that works",
    async ([, setup], { cli, started }) => {
      const { url } = await started(server);
      const as = (role: string): string => url.replace("postgres@", `${role}@`);
      const said = async (command: string): Promise<string> => {
        const run = cli(command.split(" "), { env: { QUORUM_LOCK_BACKENDS: as("app") } });
        await run.exited;
        return `${run.stdout()}${run.stderr()}`.replace(/\s+/g, " ").replace("warning backup", ":");
      };
      await askPostgres(url, `${APPLICATION}; ${setup}`);
      expect(await said("check")).toContain(NAMED);

      const first = await said("run --key k -- true");
      expect(first).toContain(NAMED);
      expect(await said("run --key k -- true"), "cron would mail it every night").not.toContain("pg_dump");
      await expect(askPostgres(as("archivist"), DUMP), "we grant nothing").rejects.toThrow(
        "permission denied",
      );

      const [, statement = ""] = /An administrator can run: (.*) $/.exec(first) ?? [];
      const check = await said("check");
      expect(check).toContain(NAMED);
      expect(check).toContain(statement);
      await askPostgres(as("app"), statement);
      await askPostgres(as("archivist"), DUMP);
      expect(await said("check")).not.toContain("pg_dump");
    },
  );

  test.concurrent("is named by init too", async ({ cli, started }) => {
    const { url } = await started(server);
    await askPostgres(url, `${APPLICATION}; ${SETUPS["existing tables"]}`);
    const init = cli(["init", "--yes", "--backend", url.replace("postgres@", "app@")]);
    expect([await init.exited, init.stderr()]).toEqual([0, expect.stringContaining(NAMED)]);
  });

  test.concurrent.for([
    ["moving the table", "REVOKE CREATE ON DATABASE postgres FROM app", "GRANT SELECT", /SET SCHEMA/],
    ["revoking its right to write", "", "GRANT ALL", /^REVOKE/],
  ] as const)(
    "keeps its access when check advises %s",
    async ([, setup, grant, advice], { cli, started }) => {
      const { url } = await started(server);
      const env = { QUORUM_LOCK_BACKENDS: url.replace("postgres@", "app@") };
      const privileges = `ALTER DEFAULT PRIVILEGES ${grant} ON TABLES TO archivist;
      ALTER DEFAULT PRIVILEGES GRANT USAGE ON SCHEMAS TO archivist`;
      await askPostgres(url, `${APPLICATION}; ${privileges}; ${TABLES}; RESET ROLE; ${setup}`);
      expect(await cli("run --key k -- true".split(" "), { env }).exited).toBe(0);

      const check = cli(["check", "--json"], { env });
      await check.exited;
      const { backends } = JSON.parse(check.stdout()) as {
        backends: [{ findings: { remedy: string | null }[] }];
      };
      const remedies = backends[0].findings.map(({ remedy }) => remedy ?? "");
      const statement = remedies.find((remedy) => advice.test(remedy));
      expect(statement).toBeDefined();

      await askPostgres(url, statement ?? "");
      await askPostgres(url.replace("postgres@", "archivist@"), DUMP);
    },
  );
});
