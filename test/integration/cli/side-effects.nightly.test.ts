/**
 * Our table must not stop a subscriber, or lock the application out, unnoticed. For pg_dump, see
 * `./backups.nightly.test.ts`.
 */
import { expect } from "vitest";
import { postgresLocksSchema } from "../../../src/backends/postgres.js";
import { eventually } from "../../support/kit.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { askPostgres, test as serversTest } from "./with-servers.js";
import { readExample } from "../../package/examples/add-examples.js";

interface Finding {
  readonly level: string;
  readonly text: string;
  readonly remedy: string | null;
}

const test = serversTest.extend<{
  /** The findings of `check` that aren't good. */
  complaints: (url: string) => Promise<readonly Finding[]>;
  /** Takes a lock, and resolves to the statements that its warnings advise. */
  lock: (url: string) => Promise<readonly string[]>;
}>({
  complaints: async ({ cli }, use) => {
    await use(async (url) => {
      const check = cli(["check", "--read-only", "--json", "--backend", url]);
      await check.exited;
      const { backends } = JSON.parse(check.stdout()) as { backends: [{ findings: readonly Finding[] }] };
      return backends[0].findings.filter(({ level }) => level !== "good");
    });
  },
  lock: async ({ cli }, use) => {
    await use(async (url) => {
      const run = cli(["run", "--key", "k", "--backend", url, "--", "true"]);
      expect(await run.exited, run.stderr()).toBe(0);
      return run.stderr().match(/(?<=An administrator can run: ).*/g) ?? [];
    });
  },
});

const ROLES = `CREATE ROLE migrator LOGIN; CREATE ROLE app LOGIN; GRANT ALL ON SCHEMA public TO migrator`;
const MAY_CREATE_SCHEMAS = "GRANT CREATE ON DATABASE postgres TO migrator";
const as = (role: string, url: string): string => url.replace("postgres@", `${role}@`);

await describeWithServer("postgres", "an application whose migrations use another role", (server) => {
  test.concurrent.for([
    ["default privileges", "ALTER DEFAULT PRIVILEGES GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO app"],
    [
      "some tables",
      "CREATE TABLE migrations (); CREATE TABLE orders (); GRANT SELECT, INSERT ON orders TO app",
    ],
  ] as const)(
    "and that writes through %s is named by check and by the first lock, with a statement that lets it lock",
    async ([, grants], { started, complaints, lock }) => {
      const { url } = await started(server);
      await askPostgres(url, `${ROLES}; ${MAY_CREATE_SCHEMAS}; SET ROLE migrator; ${grants}`);
      const before = await complaints(as("migrator", url));
      expect(before).toMatchObject([{ text: expect.stringMatching(/^app can write to the application's/) }]);

      const [statement = ""] = await lock(as("migrator", url));
      expect(before[0]?.remedy).toBe(`after the first lock, run: ${statement}`);
      await askPostgres(as("migrator", url), statement);
      await lock(as("app", url));
      expect(await complaints(as("migrator", url)), "nothing advises to revoke it").toEqual([]);
    },
  );

  test.concurrent("can lock after the example migration", async ({ started, lock }) => {
    const migration =
      readExample("backends/postgres-table.sql") + readExample("backends/postgres-grants.sql");
    const [{ url }, { url: reference }] = await Promise.all([started(server), started(server)]);
    await askPostgres(url, `${ROLES}; ${MAY_CREATE_SCHEMAS}; SET ROLE migrator; ${migration}`);
    expect(await lock(as("app", url))).toEqual([]);

    await askPostgres(reference, postgresLocksSchema());
    const definition = `SELECT attname, atttypid, attnotnull, relhasindex, reloptions FROM pg_attribute JOIN pg_class ON oid = attrelid
      WHERE oid = 'quorum_lock.quorum_lock'::regclass ORDER BY attnum`;
    expect(await rowsOf(url, definition)).toEqual(await rowsOf(reference, definition));
  });
});

await describeWithServer("postgres", "a publication", (server) => {
  test.concurrent.for([
    ["ALL TABLES", MAY_CREATE_SCHEMAS],
    ["TABLES IN SCHEMA public", ""],
  ] as const)(
    "FOR %s is named by check and by the first lock, with a statement that revives its subscriber",
    async ([tables, rights], { started, complaints, lock }) => {
      const [{ url }, subscriber] = await Promise.all([
        started(server, { args: ["-c", "wal_level=logical"] }),
        started(server, { args: ["-c", "wal_retrieve_retry_interval=500"] }),
      ]);
      const orders = "CREATE TABLE orders (id int PRIMARY KEY)";
      await askPostgres(url, `${ROLES}; ${rights}; ${orders}; CREATE SCHEMA other`);
      await askPostgres(
        url,
        `CREATE PUBLICATION feed FOR ${tables}; CREATE PUBLICATION unrelated FOR TABLES IN SCHEMA other`,
      );
      await askPostgres(subscriber.url, orders);
      await askPostgres(
        subscriber.url,
        `CREATE SUBSCRIPTION feed CONNECTION '${url}' PUBLICATION feed WITH (copy_data = false)`,
      );
      const named = async (): Promise<readonly (string | null)[]> =>
        (await complaints(as("migrator", url)))
          .filter(({ text }) => text.includes("in the publication feed,"))
          .map(({ remedy }) => remedy);

      const advised = await named();
      expect(advised).toHaveLength(1);
      expect(await lock(as("migrator", url))).toEqual(advised);
      await askPostgres(url, "INSERT INTO orders VALUES (1)");
      await eventually("check reports the stopped subscriber", async () => (await named()).length === 1);

      await askPostgres(subscriber.url, String(advised[0]));
      await eventually(
        "the order arrives",
        async () => (await rowsOf(subscriber.url, "TABLE orders")).length === 1,
      );
      expect(await named()).toEqual([]);
    },
  );
});

async function rowsOf(url: string, query: string): Promise<readonly unknown[]> {
  return ((await askPostgres(url, query)) as { readonly rows: readonly unknown[] }).rows;
}
