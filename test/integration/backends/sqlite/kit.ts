/** Files, sessions and fake hosts for the tests of this folder. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import Database from "libsql";
import type { BackendSession, Deployment } from "../../../../src/core/store/backend.js";
import { openSession } from "../../../../src/core/session/session.js";
import { fileOf } from "../../../../src/backends/sqlite/client.js";
import { thisHost, type Host } from "../../../../src/backends/sqlite/host.js";
import { createSqliteStore } from "../../../../src/backends/sqlite/store.js";
import { sqlite, type SqliteBackendOptions } from "../../../../src/backends/sqlite.js";
import { DEPLOYMENT, putInService, test as redisTest } from "../../../support/kit.js";
import { newDataFolder } from "../../../support/servers/data-folder.js";

interface Kit {
  /** A path where no file exists. */
  readonly path: string;
  readonly database: (path: string) => Database.Database;
  /** Calls `hook` before the adapter runs SQL without parameters, such as "COMMIT". */
  readonly hooked: (path: string, hook: (sql: string, on: Database.Database) => void) => Database.Database;
  /** A session in service. */
  readonly ready: (
    path: string,
    how?: SqliteBackendOptions & { readonly deployment?: Partial<Deployment> },
  ) => Promise<BackendSession>;
  /** A session of a process of that host. */
  readonly onHost: (path: string, host: Partial<Host>) => BackendSession;
}

export const test = redisTest.extend<Kit>({
  path: async ({ after }, use) => {
    const folder = await newDataFolder();
    after(() => rm(folder, { recursive: true, force: true }));
    await use(join(folder, "locks.db"));
  },
  database: async ({ after }, use) => {
    await use((path) => {
      const database = new Database(path);
      after(() => database.close());
      return database;
    });
  },
  hooked: async ({ after }, use) => {
    await use((path, hook) => {
      class Hooked extends Database {
        override exec(sql: string): this {
          hook(sql, this);
          return super.exec(sql);
        }
      }
      const database = new Hooked(path);
      after(() => database.close());
      return database;
    });
  },
  ready: async ({ database, session }, use) => {
    await use(async (path, { deployment = {}, ...options } = {}) => {
      const opened = session(sqlite(database(path), options), deployment);
      await putInService(opened);
      return opened;
    });
  },
  onHost: async ({ database, after }, use) => {
    await use((path, host) => {
      const name = "locks.db";
      const store = createSqliteStore({
        name,
        deployment: DEPLOYMENT,
        file: fileOf(database(path)),
        host: { ...thisHost(), ...host },
        synchronous: "normal",
        table: '"quorum_lock"',
      });
      const { capabilities } = sqlite(database(path));
      const opened = openSession({ name, capabilities, open: () => store }, DEPLOYMENT);
      after(() => opened.close());
      return opened;
    });
  },
});
