/**
 * The address of a backend: its server, and the namespace of its records on that server.
 *
 * A membership is identified by its addresses (`protocol/membership.ts`). Suppose the servers are A, B and C,
 * a worker uses another prefix on A, and the address leaves out the prefix. The worker would take its own
 * empty namespace for the restarted A, and set it up. A would then vote twice, so one client could lock a key
 * on A and B while the worker locks it on A and C.
 *
 * The opposite mistake only costs availability: a client that has another address for the same place is
 * refused until it sets `listId`. So if two spellings may or may not mean the same place, they must give
 * different addresses.
 */
import { resolve } from "node:path";

declare const brand: unique symbol;

/** Only {@link addressOf} creates one, so that an adapter can't forget the namespace. */
export type Address = string & { readonly [brand]: true };

/** Where a backend's records are. */
export interface Place {
  /**
   * From {@link serverAt} or {@link serverAtPath}. Undefined if the adapter can't tell, as with a custom
   * transport. The backend's name then stands in for it.
   */
  readonly server: string | undefined;
  /**
   * Every setting that selects records on that server, such as a database, a table or a prefix, with the
   * defaults filled in. It is empty only if the server has a single namespace.
   */
  readonly namespace: readonly (string | number)[];
}

/**
 * Creates the address of a backend. It must contain no secret, and be the same in all clients that use this
 * place.
 */
export function addressOf({ server = "", namespace }: Place): Address {
  return `${server} ${JSON.stringify(namespace)}` as Address;
}

/** Fills in the server of an address that has none. */
export function withServer(address: Address, server: string): Address {
  return address.startsWith(" ") ? ((server + address) as Address) : address;
}

/** Where a client connects. */
export interface ServerNode {
  readonly host: string;
  readonly port: number;
  /**
   * The client's TLS option of that name. A proxy may pick the server by it (SNI). Ignored unless it is a
   * string.
   */
  readonly servername?: unknown;
}

/**
 * Identifies a server by its host and port, or a cluster by those of its nodes. Order and letter case don't
 * matter.
 */
export function serverAt(...nodes: readonly ServerNode[]): string {
  const names = nodes.map(({ host, port, servername }) => {
    const name = plainHost(typeof servername === "string" && servername !== "" ? servername : host);
    return `${plainHost(host)}:${port}${name === plainHost(host) ? "" : `(${name})`}`;
  });
  return [...new Set(names)].sort().join(",");
}

/** Identifies a server by the path of its Unix socket, or a database by that of its file. */
export function serverAtPath(path: string): string {
  return resolve(path);
}

function plainHost(host: string): string {
  const name = host.toLowerCase().replace(/^\[|\]$/g, "");
  return name === "127.0.0.1" || name === "::1" ? "localhost" : name;
}
