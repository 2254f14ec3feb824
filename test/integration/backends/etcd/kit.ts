/** Servers, clients and sessions that are closed after the test. */
import { Etcd3, type IOptions } from "etcd3";
import { etcd, type EtcdBackendOptions } from "../../../../src/backends/etcd.js";
import type { BackendSession, Deployment } from "../../../../src/core/store/backend.js";
import { deploymentOf, putInService, starting, test as plainTest } from "../../../support/kit.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startEtcd, type EtcdName } from "../../../support/servers/start-etcd.js";
import type { StartOptions } from "../../../support/servers/start-options.js";

/** The tests' locks last 5 s, so that none expires by accident. */
export const DEPLOYMENT: Deployment = deploymentOf({ maxValidityMs: 10_000, clockSkewMs: 500 });
export const TTL_MS = 5_000;

const made: Etcd3[] = [];

/** The adapter makes its own client by the constructor of the caller's. */
class RecordingClient extends Etcd3 {
  constructor(options: IOptions) {
    super(options);
    made.push(this);
  }
}

/** The client that the adapter has made for the session that was opened last. */
export function adaptersClient(): Etcd3 {
  const newest = made.at(-1);
  if (newest === undefined) throw new Error("no client");
  return newest;
}

export interface Kit {
  readonly deployment: Deployment;
  readonly server: (name: EtcdName, options?: StartOptions) => Promise<RunningServer>;
  /** A client with stock settings, unless there are options. */
  readonly client: (
    servers: { readonly port: number } | readonly { readonly port: number }[],
    options?: Partial<IOptions>,
  ) => Etcd3;
  /** A session in service, through a stock client. */
  readonly inService: (
    server: { readonly port: number },
    options?: EtcdBackendOptions,
  ) => Promise<BackendSession>;
}

export const test = plainTest.extend<Kit>({
  deployment: DEPLOYMENT,
  server: starting(startEtcd),
  client: async ({ after }, use) => {
    await use((servers, options = {}) => {
      const hosts = [servers].flat().map(({ port }) => `http://127.0.0.1:${port}`);
      const client = new RecordingClient({ hosts, ...options });
      after(() => client.close());
      return client;
    });
  },
  inService: async ({ client, session }, use) => {
    await use(async (server, options = {}) => {
      const opened = session(etcd(client(server), options));
      await putInService(opened);
      return opened;
    });
  },
});

/** A client with which a test inspects the server. */
export function looking(server: { readonly port: number }): Etcd3 {
  return new Etcd3({ hosts: `http://127.0.0.1:${server.port}` });
}

/** The keys below a prefix, as the server has them. */
export async function keysOf(server: { readonly port: number }, prefix: string): Promise<readonly string[]> {
  const client = looking(server);
  try {
    return await client.getAll().prefix(prefix).keys();
  } finally {
    client.close();
  }
}

/** How many leases the server has. */
export async function leasesOf(server: { readonly port: number }): Promise<number> {
  const client = looking(server);
  try {
    return (await client.leaseClient.leaseLeases()).leases.length;
  } finally {
    client.close();
  }
}
