/** The part of a memjs client that the adapter uses, and how it creates its own clients. */
import type { Socket } from "node:net";
import { requireMembers } from "../../errors/private-members.js";
import { fieldOf } from "../shared/field-of.js";
import { createStatsFilter } from "./stats-filter.js";
import { serverAt, serverAtPath, type ServerNode } from "../../store/address.js";

/** A memjs `Client` with one server. The type is structural, so that no client is imported. */
export interface MemcachedLike {
  readonly servers: readonly {
    readonly host?: string | undefined;
    readonly port?: string | number | undefined;
  }[];
  readonly options: object;
  perform(
    key: string,
    request: Buffer,
    seq: number,
    // eslint-disable-next-line @typescript-eslint/no-explicit-any -- the types that exist for it differ from version to version
    callback?: any,
    retries?: number,
  ): void;
}

export interface MemcachedResponse {
  readonly header: { readonly status: number; readonly cas: Buffer };
  readonly val: Buffer;
}

/** A client that the adapter created, including the members that memjs's type definitions lack. */
export interface OneConnection {
  seq: number;
  incrSeq(): void;
  perform(
    key: string,
    request: Buffer,
    seq: number,
    callback: (error: unknown, response: MemcachedResponse) => void,
  ): void;
  statsWithKey(
    key: string,
    callback: (error: unknown, server: string, stats: Readonly<Record<string, string>> | null) => void,
  ): void;
}

/** memjs's sequence number overflows after 2^31 requests, and it then throws. */
const MAX_SEQ = 0x7fff_fff0;

/** The internals of a memjs `Server` that the adapter uses. */
interface OwnServer {
  readonly username?: string;
  readonly password?: string;
  write(bytes: Buffer): void;
  writeSASL(bytes: Buffer): void;
  responseHandler(bytes: Buffer): void;
  error(error: unknown): void;
  listSasl(): void;
  once(event: "authenticated", listener: () => void): unknown;
}

/** memjs's default of `conntimeout`, in seconds. It only covers the TCP connection, so it is too short for a dial. */
const DEFAULT_CONNECT_TIMEOUT_S = 1;

/** Other packages for memcached have neither of these methods. */
export function isClient(client: unknown): boolean {
  return ["perform", "statsWithKey"].some((method) => typeof fieldOf(client, method) === "function");
}

/** Throws `MISSING_PACKAGE`. If `write` were renamed, for example, memjs would open its own socket, and reconnect unobserved. */
export function checkPrivateMembers(client: MemcachedLike): void {
  requireMembers("memjs", client, {
    perform: "function",
    statsWithKey: "function",
    seq: "number",
    incrSeq: "function",
    servers: "array",
  });
  // memcached() rejects a client without a server.
  if (client.servers.length === 0) return;

  requireMembers("memjs", client, {
    "servers.0.host": "any",
    "servers.0.port": "any",
    "servers.0.username": "any",
    "servers.0.password": "any",
    "servers.0.write": "function",
    "servers.0.responseHandler": "function",
    "servers.0.error": "function",
  });
  if (!fieldOf(client.servers[0], "username")) return;

  requireMembers("memjs", client, { "servers.0.listSasl": "function", "servers.0.writeSASL": "function" });
}

/**
 * A new client with the same credentials, and without retries or timeouts. It uses `socket` instead of opening its
 * own. Resolves once it has logged in.
 */
export async function oneConnection(
  template: MemcachedLike,
  socket: Socket,
  onError: (error: unknown) => void,
): Promise<OneConnection> {
  // memcached() has checked that there is exactly one server.
  const server = template.servers[0] as object;
  const read = (option: string): unknown => Reflect.get(server, option);
  const Client = template.constructor as new (servers: readonly object[], options: object) => OneConnection;
  const Server = server.constructor as new (...settings: readonly unknown[]) => OwnServer;

  const own = new Server(read("host"), read("port"), read("username"), read("password"), {});
  own.write = own.writeSASL = (bytes) => void socket.write(bytes);
  own.error = onError;
  const filter = createStatsFilter();
  socket.on("data", (bytes) => own.responseHandler(filter(bytes)));

  if (own.username && own.password) {
    await new Promise<void>((resolve) => {
      own.once("authenticated", resolve);
      own.listSasl();
    });
  }
  return new Client([own], { retries: 0, failover: false, logger: { log: () => undefined } });
}

/** The user's `conntimeout` in milliseconds. */
export function connectTimeoutOf({ servers: [server] }: MemcachedLike): number | undefined {
  const seconds = Number(fieldOf(server, "options", "conntimeout"));
  return seconds > DEFAULT_CONNECT_TIMEOUT_S ? 1_000 * seconds : undefined;
}

/** The settings for the renewal worker. */
export function dataOf({ servers: [server] }: MemcachedLike): object {
  const { host, port, username, password } = server as Readonly<Record<string, unknown>>;
  return { host, port, username, password, conntimeout: fieldOf(server, "options", "conntimeout") };
}

export function nextSeq(client: OneConnection): number {
  if (client.seq < 0 || client.seq >= MAX_SEQ) client.seq = 0;
  client.incrSeq();
  return client.seq;
}

export function nameOf(client: MemcachedLike): string {
  const target = targetOf(client);
  return "path" in target ? target.path : `${target.host}:${target.port}`;
}

/** The server, for the backend's address. */
export function serverOf(client: MemcachedLike): string {
  const target = targetOf(client);
  return "path" in target ? serverAtPath(target.path) : serverAt(target);
}

/** Where the client connects. memjs treats a port that isn't a number as the path of a Unix socket. */
export function targetOf({ servers: [server] }: MemcachedLike): ServerNode | { readonly path: string } {
  const port = server?.port ?? 11_211;
  if (Number.isNaN(Number(port))) return { path: String(port) };
  return { host: server?.host ?? "localhost", port: Number(port) };
}
