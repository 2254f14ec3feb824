/** Servers and clients for the tests of this folder. They are closed after the test. */
import mysql2, { type Pool, type PoolOptions } from "mysql2/promise";
import { mysql, type MysqlBackendOptions } from "../../../../src/backends/mysql.js";
import type { BackendSession, Deployment } from "../../../../src/core/store/backend.js";
import { putInService, starting, test as plainTest, type Kit as PlainKit } from "../../../support/kit.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startMysql, type MysqlServerName } from "../../../support/servers/start-sql.js";

export interface Kit extends PlainKit {
  readonly mysqlServer: (product: MysqlServerName, args?: readonly string[]) => Promise<RunningServer>;
  /** A pool with default settings. */
  readonly pool: (server: { readonly url: string }, options?: PoolOptions) => Pool;
  /** A session in service. */
  readonly ready: (
    server: { readonly url: string },
    how?: MysqlBackendOptions & { readonly deployment?: Partial<Deployment> },
  ) => Promise<BackendSession>;
}

export const test = plainTest.extend<Omit<Kit, keyof PlainKit>>({
  mysqlServer: starting((product: MysqlServerName, args: readonly string[] = []) =>
    startMysql(product, { args }),
  ),
  pool: async ({ after }, use) => {
    await use((server, options = {}) => {
      const pool = mysql2.createPool({ uri: server.url, ...options });
      after(() => pool.end().catch(() => undefined));
      return pool;
    });
  },
  ready: async ({ pool, session }, use) => {
    await use(async (server, { deployment = {}, ...options } = {}) => {
      const opened = session(mysql(pool(server), options), deployment);
      await putInService(opened);
      return opened;
    });
  },
});

/** The address of the server with another user. */
export function as(user: string, server: RunningServer): { readonly url: string } {
  return { url: `${server.url.replace("test@", `${user}@`)}?allowPublicKeyRetrieval=true` };
}
