/** Servers and clients for the tests of this folder. They are closed after the test. */
import pg from "pg";
import { postgres, type PostgresBackendOptions } from "../../../../src/backends/postgres.js";
import type { BackendSession, Deployment } from "../../../../src/core/store/backend.js";
import { putInService, starting, test as redisTest } from "../../../support/kit.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startPostgres } from "../../../support/servers/start-sql.js";

interface Kit {
  readonly postgresServer: (args?: readonly string[]) => Promise<RunningServer>;
  /** A pool with default settings. */
  readonly pool: (server: { readonly url: string }, config?: pg.PoolConfig) => pg.Pool;
  /** One client, connected. */
  readonly admin: (server: { readonly url: string }) => Promise<pg.Client>;
  /** A session in service. */
  readonly ready: (server: { readonly url: string }, how?: ReadyOptions) => Promise<BackendSession>;
  /** A new server with a session in service and an operator's client. */
  readonly inUse: (how?: ReadyOptions) => Promise<{
    readonly server: RunningServer;
    readonly session: BackendSession;
    readonly client: pg.Client;
  }>;
}

type ReadyOptions = PostgresBackendOptions & { readonly deployment?: Partial<Deployment> };

/** The table of the locks is in the schema `quorum_lock`. */
const SEES_LOCKS = "-c search_path=public,quorum_lock";

export const test = redisTest.extend<Kit>({
  postgresServer: starting((args: readonly string[] = []) => startPostgres({ args })),
  pool: async ({ after }, use) => {
    await use((server, config = {}) => {
      const pool = new pg.Pool({ connectionString: server.url, ...config });
      pool.on("error", () => undefined);
      after(() => pool.end());
      return pool;
    });
  },
  admin: async ({ after }, use) => {
    await use(async (server) => {
      const client = new pg.Client({ connectionString: server.url, options: SEES_LOCKS });
      client.on("error", () => undefined);
      await client.connect();
      after(() => client.end());
      return client;
    });
  },
  ready: async ({ pool, session }, use) => {
    await use(async (server, { deployment = {}, ...options } = {}) => {
      const opened = session(postgres(pool(server), options), deployment);
      await putInService(opened);
      return opened;
    });
  },
  inUse: async ({ postgresServer, ready, admin }, use) => {
    await use(async (how) => {
      const server = await postgresServer();
      return { server, session: await ready(server, how), client: await admin(server) };
    });
  },
});

/** The address of the server with another user. */
export function as(user: string, server: RunningServer): { readonly url: string } {
  return { url: server.url.replace("postgres@", `${user}@`) };
}

/** The statement that `quorum-lock check` suggests to fix the permissions. */
export async function remedyOf(session: BackendSession): Promise<string> {
  const { findings } = await session.checkHealth();
  return (
    findings.find(({ topic, level }) => topic === "access" && level !== "good")?.remedy ?? "nothing to fix"
  );
}
