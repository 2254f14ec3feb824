/** What the adapter uses of node-zookeeper-client beyond its documented API. See docs/internals/adapters.md. */
import type { Socket } from "node:net";
import { requireMembers } from "../../core/errors/private-members.js";
import type { Link } from "../connection/link.js";
import { fieldOf } from "../shared/field-of.js";
import type { OwnClient, ZooKeeperLike } from "./client.js";

/** The client's connection manager. It is undocumented, but unchanged in all releases since 0.2. */
interface Manager {
  /** A dial sets this before the client is used. */
  socket: Socket;
  setState(state: number): void;
  onSocketConnected(): void;
  onSocketDrain(): void;
  onSocketData(bytes: Buffer): void;
  on(event: "state", listener: (state: number) => void): void;
}

/** The states of a {@link Manager} that we handle. */
const STATE = { connecting: 1, connected: 2, authenticationFailed: -4 } as const;

interface SessionListener {
  readonly onConnected: () => void;
  readonly onLoginFailed: () => void;
}

/** Short, because the session owns no ephemeral znodes, but within the limits of a default server. */
const SESSION_TIMEOUT_MS = 10_000;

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

/** The client's chroot path, or "" if it has none. */
export function chrootOf(client: ZooKeeperLike): string {
  return /\/.+$/.exec(connectionStringOf(client))?.[0] ?? "";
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

/** A view of `client` with a current `user:password`. `addAuthInfo` could only add to the earlier ones. */
export function withLogin<Client extends ZooKeeperLike>(client: Client, login: () => string): Client {
  const get = (): unknown => [{ scheme: "digest", auth: Buffer.from(login()) }];
  const manager = Object.create(managerOf(client), { credentials: { get } }) as Manager;
  return Object.create(client, { connectionManager: { value: manager } }) as Client;
}

export function watchSession(client: OwnClient, { onConnected, onLoginFailed }: SessionListener): void {
  managerOf(client).on("state", (state) => {
    if (state === STATE.connected) onConnected();
    if (state === STATE.authenticationFailed) onLoginFailed();
  });
}

/**
 * Does what the manager's `connect` does, but on our socket, and without its timeout and its endless
 * reconnects.
 */
export function startSession(client: OwnClient, socket: Socket, link: Link): void {
  const manager = managerOf(client);
  manager.socket = socket;
  manager.setState(STATE.connecting);
  socket.on("drain", () => manager.onSocketDrain());
  socket.on("data", (bytes) => {
    try {
      manager.onSocketData(bytes);
    } catch (error) {
      // The client throws for an error code that it doesn't know, which would crash the process.
      link.close(error);
    }
  });
  manager.onSocketConnected();
}

/** The socket that {@link startSession} was given. */
export function socketOf(client: OwnClient): Socket {
  return managerOf(client).socket;
}

function managerOf(client: ZooKeeperLike): Manager {
  return Reflect.get(client, "connectionManager") as Manager;
}

/** The client calls this method to encode an ACL, so a plain object won't do. */
export function isAcl(each: unknown): boolean {
  return typeof fieldOf(each, "toRecord") === "function";
}

/** `result` belongs to one step of a transaction. */
export function hasFailed(result: unknown): boolean {
  const code = fieldOf(result, "err");
  return typeof code === "number" && code !== 0;
}
