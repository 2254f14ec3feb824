/** Servers, clients and sessions that are closed after the test. */
import { Client, type ClientOptions, type ServerOptions } from "memjs";
import { memcached, type MemcachedBackendOptions } from "../../../../src/backends/memcached.js";
import type { BackendSession, Deployment } from "../../../../src/core/store/backend.js";
import { deploymentOf, putInService, starting, test as plainTest } from "../../../support/kit.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startMemcached, type MemcachedName } from "../../../support/servers/start-memcached.js";
import type { StartOptions } from "../../../support/servers/start-options.js";

/** The tests' locks last 5 s, so that none expires by accident. */
const DEPLOYMENT: Deployment = deploymentOf({ maxValidityMs: 10_000, clockSkewMs: 500 });
export const TTL_MS = 5_000;

export interface Kit {
  readonly deployment: Deployment;
  readonly server: (name: MemcachedName, options?: StartOptions) => Promise<RunningServer>;
  /** A client with stock settings, unless there are options. */
  readonly client: (server: { readonly port: number }, options?: ClientOptions & ServerOptions) => Client;
  readonly inService: (
    server: { readonly port: number },
    options?: MemcachedBackendOptions,
  ) => Promise<BackendSession>;
}

export const test = plainTest.extend<Kit>({
  deployment: DEPLOYMENT,
  server: starting(startMemcached),
  client: async ({ after }, use) => {
    await use(({ port }, options = {}) => {
      const client = Client.create(`127.0.0.1:${port}`, { logger: { log: () => undefined }, ...options });
      after(() => client.close());
      return client;
    });
  },
  inService: async ({ client, session }, use) => {
    await use(async (server, options = {}) => {
      const opened = session(memcached(client(server), options));
      await putInService(opened);
      return opened;
    });
  },
});
