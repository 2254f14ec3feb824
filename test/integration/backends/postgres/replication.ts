/** A primary and its streaming standby, behind one address. */
import { execFile } from "node:child_process";
import { appendFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { eventually } from "../../../support/kit.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import type { TcpProxy } from "../../../support/servers/tcp-proxy.js";
import { test as postgresTest } from "./kit.js";

interface Pair {
  readonly primary: RunningServer;
  readonly standby: RunningServer;
  /** Leads to the primary at first. */
  readonly address: TcpProxy;
  readonly url: string;
  /** Breaks all connections to the address, and sends new ones to `server`. */
  pointTo(server: RunningServer): void;
  /** Promotes the standby and moves the address. The primary keeps running. */
  failOver(): Promise<void>;
}

interface Kit {
  /** Runs ALTER SYSTEM, and resolves once the server has reloaded. */
  readonly reload: (server: RunningServer, name: string, value: string) => Promise<void>;
  /** A new server with a copy of the data, in recovery. The original is restarted for that. */
  readonly copyOf: (server: RunningServer, settings?: string) => Promise<RunningServer>;
  /** The standby is synchronous. */
  readonly pair: () => Promise<Pair>;
}

export const test = postgresTest.extend<Kit>({
  reload: async ({ admin }, use) => {
    await use(async (server, name, value) => {
      const client = await admin(server);
      await client.query(`ALTER SYSTEM SET ${name} = '${value}'`);
      await client.query("SELECT pg_reload_conf()");
      await eventually(`${name} is reloaded`, async () => {
        return (await client.query("SELECT WHERE current_setting($1) = $2", [name, value])).rowCount === 1;
      });
      // The checkpointer tells the other processes whether commits must wait for a standby.
      await client.query("CHECKPOINT");
    });
  },
  copyOf: async ({ postgresServer }, use) => {
    await use(async (server, settings = "") => {
      const copy = await postgresServer();
      const data = join(copy.dir, "data");
      await Promise.all([server.kill(), copy.kill()]);
      await rm(data, { recursive: true });
      await promisify(execFile)("cp", ["-a", join(server.dir, "data"), data]);
      await rm(join(data, "postmaster.pid"));
      await writeFile(join(data, "standby.signal"), "");
      await appendFile(join(data, "postgresql.conf"), settings);

      await server.restart("kept");
      await copy.restart("kept");
      return copy;
    });
  },
  pair: async ({ postgresServer, copyOf, reload, proxyTo, admin }, use) => {
    await use(async () => {
      const primary = await postgresServer();
      const standby = await copyOf(primary, `primary_conninfo = '${primary.url}'`);
      await reload(primary, "synchronous_standby_names", "*");
      // This commit waits until the standby is streaming.
      await (await admin(primary)).query("CREATE TABLE orders ()");

      const address = await proxyTo(primary);
      const pointTo = ({ port }: RunningServer): void => {
        address.targetPort = port;
        address.drop();
      };
      const failOver = async (): Promise<void> => {
        await (await admin(standby)).query("SELECT pg_promote()");
        pointTo(standby);
      };
      const url = primary.url.replace(`${primary.port}`, `${address.port}`);
      return { primary, standby, address, url, pointTo, failOver };
    });
  },
});
