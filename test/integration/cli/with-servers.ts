/** Tests whose servers are stopped after the test. */
import type { ServerName } from "../../../scripts/servers.mjs";
import type { RunningServer } from "../../support/servers/running-server.js";
import { startServer, type StartOptions } from "../../support/servers/start-server.js";
import { test as plainTest } from "./running-cli.js";

export interface Servers {
  readonly started: (name: ServerName, options?: StartOptions) => Promise<RunningServer>;
}

/** Runs statements on a connection of their own. */
export async function askPostgres(url: string, sql: string): Promise<unknown> {
  const client = new (await import("pg")).default.Client(url);
  await client.connect();
  return client.query(sql).finally(() => client.end());
}

export async function askMysql(uri: string, sql: string): Promise<unknown> {
  const client = await (await import("mysql2/promise")).createConnection({ uri, multipleStatements: true });
  return client.query(sql).finally(() => client.end());
}

export const test = plainTest.extend<Servers>({
  // oxlint-disable-next-line no-empty-pattern -- vitest demands a pattern here
  started: async ({}, use) => {
    const servers: RunningServer[] = [];
    await use(async (name, options = {}) => {
      const server = await startServer(name, options);
      servers.push(server);
      return server;
    });
    await Promise.all(servers.map((server) => server.stop()));
  },
});
