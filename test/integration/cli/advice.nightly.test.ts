/** Following the advice of `check` fixes the problem. Its statements are run exactly as printed. */
import { expect } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithServers } from "../../support/servers/needs.js";
import { respCall } from "../../support/servers/resp-call.js";
import type { CliOptions, RunningCli } from "./running-cli.js";
import { askMysql, askPostgres, test } from "./with-servers.js";

type Cli = (args: readonly string[], options?: CliOptions) => RunningCli;
type Query = (url: string, sql: string) => Promise<unknown>;

interface Obstacle {
  readonly name: string;
  /**
   * Statements that an administrator runs before and after a fully privileged client takes the first lock.
   */
  readonly before?: string;
  readonly after?: string;
  /** The application's user, with a password if there is one. Default: the administrator. */
  readonly user?: string;
  /** The query of the application's URL. */
  readonly search?: string;
  readonly level: "problem" | "warning";
  readonly says: RegExp;
  /** Picks the part of the remedy that applies, and fills in its placeholders. */
  readonly adapt?: (remedy: string) => string;
}

const ON_REDIS: readonly Obstacle[] = [
  {
    name: "a server that several teams share, each with keys of its own",
    before: "ACL SETUSER billing on >secret ~team:* &team:* +@all",
    user: "billing:secret",
    level: "problem",
    says: /permission denied by its ACL/,
    adapt: (remedy) => remedy.replace(/.*set the prefix option to "(\w+)".*/, "append ?prefix=$1 to its URL"),
  },
  {
    name: "a user without some of the commands",
    before: "ACL SETUSER app on >secret ~* &* +@all -set -pttl",
    user: "app:secret",
    level: "problem",
    says: /permission denied by its ACL/,
    adapt: (remedy) => remedy.replace(/.*ACL SETUSER NAME/, "ACL SETUSER app"),
  },
  {
    name: "a server that evicts keys",
    before: "CONFIG SET maxmemory-policy allkeys-lru",
    level: "warning",
    says: /allkeys-lru would evict locks/,
  },
];

const TABLE = "quorum_lock.quorum_lock";

const ON_POSTGRES: readonly Obstacle[] = [
  {
    name: "a role that may create nothing",
    before: "CREATE ROLE app LOGIN",
    user: "app",
    level: "problem",
    says: /is missing, and the database user lacks permission to create it/,
  },
  {
    name: "a role without privileges on the table",
    after: "CREATE ROLE app LOGIN",
    user: "app",
    level: "problem",
    says: /lacks permissions/,
  },
  {
    name: "row level security",
    after: `CREATE ROLE app LOGIN; GRANT USAGE ON SCHEMA quorum_lock TO app;
      GRANT SELECT, INSERT, UPDATE, DELETE ON ${TABLE} TO app; ALTER TABLE ${TABLE} ENABLE ROW LEVEL SECURITY`,
    user: "app",
    level: "problem",
    says: /row-level security hides/,
  },
  {
    name: "row level security with a policy for reading only",
    after: `CREATE ROLE app LOGIN; GRANT USAGE ON SCHEMA quorum_lock TO app;
      GRANT SELECT, INSERT, UPDATE, DELETE ON ${TABLE} TO app; ALTER TABLE ${TABLE} ENABLE ROW LEVEL SECURITY;
      CREATE POLICY readers ON ${TABLE} FOR SELECT USING (true)`,
    user: "app",
    level: "problem",
    says: /row-level security hides/,
  },
  {
    name: "default privileges that give other roles access to new tables",
    before: `CREATE ROLE visitor LOGIN; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO visitor;
      ALTER DEFAULT PRIVILEGES GRANT USAGE ON SCHEMAS TO visitor`,
    level: "warning",
    says: /visitor can modify the table/,
  },
  {
    name: "a table beside those of an application, which tools would drop",
    before: `CREATE ROLE app LOGIN; GRANT ALL ON SCHEMA public TO app; CREATE TABLE public.customers (id int);
      SET ROLE app; CREATE TABLE public.quorum_lock (key bytea PRIMARY KEY, owner text, fence bigint,
      counter bigint NOT NULL, expires_at timestamptz NOT NULL, retain_until timestamptz NOT NULL, wait_queue text[])`,
    user: "app",
    level: "warning",
    says: /drizzle-kit push and prisma db push would drop it/,
  },
];

const ON_MYSQL: readonly Obstacle[] = [
  {
    name: "a user who may create nothing",
    before: "CREATE USER app@'%'; CREATE TABLE test.t (a INT); GRANT SELECT ON test.t TO app@'%'",
    user: "app",
    level: "problem",
    says: /lacks permissions/,
  },
  {
    name: "a user who may change rows, but create no table",
    before: "CREATE USER app@'%'; GRANT SELECT, INSERT, UPDATE, DELETE ON test.* TO app@'%'",
    user: "app",
    level: "problem",
    says: /lacks permissions/,
  },
  {
    name: "a table in a database that doesn't exist",
    before: "CREATE USER app@'%'; GRANT ALL ON test.* TO app@'%'",
    user: "app",
    search: "?table=locks.quorum_lock",
    level: "problem",
    says: /lacks permissions/,
  },
  {
    name: "a user who may create the table, but not its database",
    before: `CREATE USER app@'%'; GRANT ALL ON test.* TO app@'%';
      GRANT CREATE, SELECT, INSERT, UPDATE, DELETE ON locks.quorum_lock TO app@'%'`,
    user: "app",
    search: "?table=locks.quorum_lock",
    level: "problem",
    says: /lacks permissions/,
  },
  {
    name: "a user who may only read",
    after: "CREATE USER app@'%'; GRANT SELECT ON test.* TO app@'%'",
    user: "app",
    level: "problem",
    says: /lacks permissions/,
  },
  {
    name: "a table beside those of an application, which tools would drop",
    before: "CREATE TABLE test.customers (id INT)",
    level: "warning",
    says: /drizzle-kit push and prisma db push would drop it/,
  },
];

const askRedis: Query = (url, command) =>
  respCall({ port: Number(new URL(url).port), timeoutMs: 5_000 }, command.split(" "));

const SERVERS = {
  "redis-7": [ON_REDIS, askRedis],
  postgres: [ON_POSTGRES, askPostgres],
  mariadb: [ON_MYSQL, askMysql],
  "mysql-8.4": [ON_MYSQL, askMysql],
} as const;

// MariaDB stands in for MySQL, which takes longer to start.
await describeWithServers(
  ["redis-7", "postgres", "mariadb", { nightly: "mysql-8.4" }],
  "what check advises",
  (server) => {
    const [obstacles, query] = SERVERS[server];
    test.concurrent.for(obstacles)("helps against $name", async (obstacle, { cli, started }) => {
      await overcome(obstacle, { cli, url: (await started(server)).url, query });
    });
  },
);

interface PrintedFinding {
  readonly level: string;
  readonly text: string;
  readonly remedy?: string;
}

async function overcome(
  { before, after, user, search = "", level, says, adapt = String }: Obstacle,
  { cli, url, query }: { readonly cli: Cli; readonly url: string; readonly query: Query },
): Promise<void> {
  const address = new URL(user === undefined ? url : url.replace(/\/\/([^@]*@)?/, `//${user}@`));
  address.search = search;
  const lock = (backend: string) =>
    cli(["run", "--key", "job", "--wait", "5s", "--backend", backend, "--", "true"]).exited;
  const found = async (): Promise<PrintedFinding | undefined> => {
    const run = cli(["check", "--json", "--backend", address.href]);
    await run.exited;
    const { backends } = JSON.parse(run.stdout()) as {
      readonly backends: readonly { readonly findings: PrintedFinding[] }[];
    };
    return backends[0]?.findings.find((finding) => finding.level === level && says.test(finding.text));
  };
  if (before !== undefined) await query(url, before);
  if (after !== undefined || user === undefined) {
    await initServers([url]);
    expect(await lock(url)).toBe(0);
  }
  if (after !== undefined) await query(url, after);
  if (level === "problem") expect(await lock(address.href), "no lock can be had").not.toBe(0);

  const finding = await found();
  expect(finding).toBeDefined();
  const [, statement = "", urlEnd = ""] =
    /^(.*?)(?:(?:; then )?append (\?\S+) .*|, and set it in .*)?$/.exec(adapt(finding?.remedy ?? "")) ?? [];
  if (statement !== "") await query(url, statement);
  address.search = urlEnd || search;
  expect(await found(), "the finding is gone").toBeUndefined();
  await initServers([address.href]);
  expect(await lock(address.href)).toBe(0);
}
