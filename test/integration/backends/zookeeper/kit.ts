/** Shared by the tests of this folder: servers, clients, backends on them, and writes that are delayed. */
import { createRequire } from "node:module";
import { zookeeper, type ZooKeeperBackendOptions } from "../../../../src/backends/zookeeper.js";
import type { OwnClient, ZooKeeperAcl } from "../../../../src/backends/zookeeper/client.js";
import type { Backend } from "../../../../src/core/store/backend.js";
import { placeOn, starting, test as plainTest } from "../../../support/kit.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startZookeeper } from "../../../support/servers/start-zookeeper.js";

/** `@types/node-zookeeper-client` lacks these. */
interface Package {
  createClient(address: string, options?: object): UsersClient;
  readonly ACL: {
    readonly CREATOR_ALL_ACL: readonly ZooKeeperAcl[];
    readonly OPEN_ACL_UNSAFE: readonly ZooKeeperAcl[];
  };
}

/** A client with stock settings. */
export interface UsersClient extends OwnClient {
  once(event: "connected", listener: () => void): void;
  listenerCount(event: string): number;
}

const { createClient, ACL } = createRequire(import.meta.url)("node-zookeeper-client") as Package;
export { ACL, createClient };

export interface ZooKeeperKit {
  readonly zooServer: (options?: { readonly port?: number }) => Promise<RunningServer>;
  /** A connected client beside the backend. */
  readonly witness: (server: { readonly port: number }) => Promise<UsersClient>;
  /** One server for all tests of a file, which neither empty nor stop it, and a prefix of the test's own. */
  readonly place: Place;
}

/** A server and a prefix on it. */
interface Place {
  readonly port: number;
  readonly prefix: string;
}

export const test = plainTest.extend<ZooKeeperKit>({
  zooServer: starting(startZookeeper),
  witness: async ({ after }, use) => {
    await use(async ({ port }) => {
      const client = await connected(`127.0.0.1:${port}`);
      after(() => client.close());
      return client;
    });
  },
  place: placeOn(startZookeeper, (port, n) => ({ port, prefix: `place${n}` })),
});

export function connected(address: string): Promise<UsersClient> {
  const client = createClient(address);
  return new Promise((resolve) => {
    client.once("connected", () => resolve(client));
    client.connect();
  });
}

export function backendOn(
  server: { readonly port: number; readonly prefix?: string },
  options: ZooKeeperBackendOptions = {},
): Backend {
  const { port, prefix } = server;
  return zookeeper(createClient(`127.0.0.1:${port}`), {
    ...(prefix === undefined ? {} : { prefix }),
    ...options,
  });
}

/** The text of a znode; undefined where there is none. */
export function textOf(client: UsersClient, path: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    client.getData(path, (error, data) => resolve(error ? undefined : (data?.toString("utf8") ?? "")));
  });
}

export function childrenOf(client: UsersClient, path: string): Promise<readonly string[]> {
  return new Promise((resolve) => {
    client.getChildren(path, (error, names) => resolve(error ? [] : names));
  });
}

/** The paths of all records of a prefix. */
export async function recordsOf(client: UsersClient, prefix: string): Promise<readonly string[]> {
  const folders = await childrenOf(client, `/${prefix}/keys`);
  const names = await Promise.all(
    folders.map(async (folder) => {
      const path = `/${prefix}/keys/${folder}`;
      return (await childrenOf(client, path)).map((name) => `${path}/${name}`);
    }),
  );
  return names.flat();
}

/**
 * Removes a znode with all below it; nothing where there is none. The client's own way reaches one level down
 * only.
 */
export async function removeAll(client: UsersClient, path: string): Promise<void> {
  for (const name of await childrenOf(client, path)) await removeAll(client, `${path}/${name}`);
  await new Promise<void>((resolve) => {
    client.remove(path, -1, () => resolve());
  });
}
