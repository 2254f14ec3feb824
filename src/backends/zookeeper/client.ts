/** The part of node-zookeeper-client that the adapter uses, and how it creates its own clients. */
import type { Socket } from "node:net";
import { requireMembers } from "../../core/errors/private-members.js";
import { fieldOf } from "../shared/field-of.js";

/** An `ACL` object from node-zookeeper-client. */
export interface ZooKeeperAcl {
  readonly id: object;
}

/** A client from node-zookeeper-client. The type is structural, so that no client is imported. */
export interface ZooKeeperLike {
  connect(): void;
  close(): void;
  addAuthInfo(scheme: string, auth: Buffer): void;
  transaction(): object;
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- the client's types differ from one package of types to another
  getData(path: string, ...rest: any[]): void;
}

type Done<Value> = (error: unknown, value: Value) => void;

/** A client that the adapter created, with all the methods that it calls. */
export interface OwnClient extends ZooKeeperLike {
  transaction(): Transaction;
  getData(path: string, callback: (error: unknown, data: Buffer | undefined, stat: Stat) => void): void;
  setData(path: string, data: Buffer, version: number, callback: Done<Stat>): void;
  create(
    path: string,
    data: Buffer,
    acl: readonly ZooKeeperAcl[] | undefined,
    callback: (error: unknown) => void,
  ): void;
  remove(path: string, version: number, callback: (error: unknown) => void): void;
  getChildren(path: string, callback: Done<readonly string[]>): void;
  readonly connectionManager: Manager;
}

/** An atomic transaction. Version 0 means any version, because the client sends `version || -1`. */
interface Transaction {
  check(path: string, version: number): void;
  create(path: string, data: Buffer, acl: readonly ZooKeeperAcl[] | undefined): void;
  setData(path: string, data: Buffer, version: number): void;
  remove(path: string, version: number): void;
  commit(callback: Done<readonly unknown[] | undefined>): void;
}

export interface Stat {
  readonly version: number;
  /** Unix milliseconds, big-endian. */
  readonly mtime: Buffer;
}

/** The client's connection manager. It is undocumented, but unchanged in all releases since 0.2. */
export interface Manager {
  /** A dial sets this before the client is used. */
  socket: Socket;
  setState(state: number): void;
  onSocketConnected(): void;
  onSocketDrain(): void;
  onSocketData(bytes: Buffer): void;
  on(event: "state", listener: (state: number) => void): void;
}

/** The states of a {@link Manager} that we handle. */
export const STATE = { connecting: 1, connected: 2, authenticationFailed: -4 } as const;

/** Short, because the session owns no ephemeral znodes, but within the limits of a default server. */
const SESSION_TIMEOUT_MS = 10_000;

export function isClient(client: unknown): client is ZooKeeperLike {
  return ["getData", "transaction"].every((method) => typeof fieldOf(client, method) === "function");
}

/** Throws `MISSING_PACKAGE`. Without `credentials`, for example, our own clients would skip the login. */
export function checkPrivateMembers(client: ZooKeeperLike): void {
  requireMembers("node-zookeeper-client", client, {
    "connectionManager.connectionStringParser.connectionString": "string",
    "connectionManager.servers": "array",
    "connectionManager.credentials": "array",
    "connectionManager.on": "function",
    "connectionManager.setState": "function",
    "connectionManager.onSocketConnected": "function",
    "connectionManager.onSocketDrain": "function",
    "connectionManager.onSocketData": "function",
  });
}

export function connectionStringOf(client: ZooKeeperLike): string {
  return fieldOf(client, "connectionManager", "connectionStringParser", "connectionString") as string;
}

/** The servers of the connection string, which the client has shuffled. */
export function serversOf(
  client: ZooKeeperLike,
): readonly { readonly host: string; readonly port: number }[] {
  return fieldOf(client, "connectionManager", "servers") as ReturnType<typeof serversOf>;
}

/** In milliseconds. The client has no other setting for how long it waits for a connection. */
export function sessionTimeoutOf(client: ZooKeeperLike): unknown {
  return fieldOf(client, "options", "sessionTimeout");
}

/** The client's chroot path, or "" if it has none. */
export function chrootOf(client: ZooKeeperLike): string {
  return /\/.+$/.exec(connectionStringOf(client))?.[0] ?? "";
}

/** A new, unconnected client with the same servers and credentials, but without the chroot. */
export function clientLike(client: ZooKeeperLike): OwnClient {
  const Client = client.constructor as new (address: string, options: object) => OwnClient;
  const own = new Client(connectionStringOf(client).replace(/\/.*$/, ""), {
    sessionTimeout: SESSION_TIMEOUT_MS,
    spinDelay: 0,
    retries: 0,
  });
  for (const { scheme, auth } of credentialsOf(client)) own.addAuthInfo(scheme, auth);
  return own;
}

function credentialsOf(client: ZooKeeperLike): readonly { readonly scheme: string; readonly auth: Buffer }[] {
  return fieldOf(client, "connectionManager", "credentials") as ReturnType<typeof credentialsOf>;
}
