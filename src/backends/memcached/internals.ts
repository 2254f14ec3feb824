/** What the adapter uses of memjs beyond its documented API. See docs/internals/adapters.md. */
import type { Socket } from "node:net";
import { changedMemberError, requireMembers } from "../../core/errors/private-members.js";
import { MAX_TIMER_MS } from "../../core/protocol/time.js";
import { serverAt, serverAtPath, type ServerNode } from "../../core/store/address.js";
import { KEEP_ALIVE_MS } from "../connection/sockets.js";
import { fieldOf } from "../shared/field-of.js";
import type { MemcachedLike, MemcachedResponse } from "./client.js";
import type { MemcachedRequest } from "./protocol.js";

type OnResponse = (error: unknown, response: MemcachedResponse) => void;

/** The methods of a memjs client that build a packet, and hand it to `perform`. */
interface Encoder {
  get(key: string, callback: () => void): void;
  delete(key: string, callback: () => void): void;
  add(key: string, value: string, options: object, callback: () => void): void;
  replace(key: string, value: string, options: object, callback: () => void): void;
  perform(key: string, packet: Buffer, seq: number, ...rest: never[]): void;
}

interface Encoded {
  readonly packet: Buffer;
  /** The reply finds its request by this number. */
  readonly seq: number;
}

/** The part of a memjs `Client` that we call. */
export interface MemjsClient extends Encoder {
  perform(key: string, packet: Buffer, seq: number, callback?: OnResponse): void;
  statsWithKey(
    key: string,
    callback: (error: unknown, server: string, stats: Readonly<Record<string, string>> | null) => void,
  ): void;
}

/** A client that the adapter created. */
export interface OwnClient extends Pick<MemjsClient, "statsWithKey"> {
  send(request: MemcachedRequest, callback: OnResponse): void;
}

interface ClientClass {
  new (servers: readonly object[], options: object): MemjsClient;
  readonly prototype: MemjsClient;
}

/** A memjs `Server` that the adapter created. */
export interface OwnServer {
  /** Connects if necessary. Calls `go` after the login, or, with `sasl`, at once if there is a socket. */
  sock(sasl: boolean, go: (socket: Socket) => void): void;
}

/** The longest that a timer can run. `connection/kept-connection.ts` decides when to give up. */
const NEVER_S: number = Math.floor(MAX_TIMER_MS / 1_000);

/**
 * memjs's default of `conntimeout`, in seconds. It only covers the TCP connection, so it is too short for a
 * dial.
 */
const DEFAULT_CONNECT_TIMEOUT_S = 1;

/** The position of the CAS id in the header of a packet. */
const CAS_AT = 16;

const ignore = (): void => undefined;

/** Other packages for memcached have neither of these methods. */
export function isClient(client: unknown): boolean {
  return ["perform", "statsWithKey"].some((method) => typeof fieldOf(client, method) === "function");
}

/** Throws `MISSING_PACKAGE`. These are in memjs's type definitions, but not in its README. */
export function checkPrivateMembers(client: MemcachedLike): void {
  requireMembers("memjs", client, { perform: "function", statsWithKey: "function", servers: "array" });
  // A client without servers can't send a write that lacks its CAS id, whatever its version does.
  encoderOn(new (classOf(client))([], {}))({ op: "replace", key: "sample" });
  // memcached() rejects a client without a server.
  if (client.servers.length === 0) return;

  requireMembers("memjs", client, {
    "servers.0.host": "any",
    "servers.0.port": "any",
    "servers.0.username": "any",
    "servers.0.password": "any",
    "servers.0.sock": "function",
  });
}

export function serverCountOf(client: MemcachedLike): number {
  return client.servers.length;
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

/** The user's `conntimeout` in milliseconds. */
export function connectTimeoutOf({ servers: [server] }: MemcachedLike): number | undefined {
  const seconds = Number(fieldOf(server, "options", "conntimeout"));
  return seconds > DEFAULT_CONNECT_TIMEOUT_S ? 1_000 * seconds : undefined;
}

/** Starts to connect a new server with the same address and credentials, and without timeouts. */
export function openServer(template: MemcachedLike): [OwnServer, Socket] {
  // memcached() has checked that there is exactly one server.
  const theirs = template.servers[0] as Readonly<Record<string, unknown>>;
  const { host, port, username, password } = theirs;
  const Server = theirs.constructor as new (...settings: readonly unknown[]) => OwnServer;
  const server = new Server(host, port, undefined, undefined, {
    timeout: NEVER_S,
    conntimeout: NEVER_S,
    keepAlive: true,
    keepAliveDelay: KEEP_ALIVE_MS / 1_000,
  });
  setLogin(server, username, () => password);

  let socket: Socket | undefined;
  server.sock(false, () => undefined);
  server.sock(true, (found) => (socket = found));
  // Without the socket, memjs would reconnect unobserved.
  if (socket === undefined) throw changedMemberError("memjs", "sock");
  return [server, socket];
}

/**
 * Gives a memjs `Server` exactly this login. Its constructor replaces missing credentials with
 * MEMCACHIER_PASSWORD and the like, which would send the password of the application's cache to this server.
 */
export function setLogin(server: object, username: unknown, password: () => unknown): void {
  Object.assign(server, { username });
  Object.defineProperty(server, "password", { get: password, enumerable: true, configurable: true });
}

/** A new client that never retries. */
export function clientOn(template: MemcachedLike, server: OwnServer): OwnClient {
  const Client = classOf(template);
  const client = new Client([server], { retries: 0, failover: false, logger: { log: () => undefined } });
  const encode = encoderOn(client);
  return {
    send(request, callback) {
      const { packet, seq } = encode(request);
      Client.prototype.perform.call(client, "", packet, seq, callback);
    },
    statsWithKey: (key, callback) => client.statsWithKey(key, callback),
  };
}

/**
 * Lets memjs encode and number a request. Its own methods neither take a CAS id nor return one, so we take
 * the packet that they would send, and add the id.
 *
 * Takes over the client's `perform`, so that its methods send nothing. The result throws `MISSING_PACKAGE`
 * for a version of memjs that works differently, such as those before 1.2, which pass no sequence number.
 */
function encoderOn(client: Encoder): (request: MemcachedRequest) => Encoded {
  const taken: Encoded[] = [];
  client.perform = (_, packet, seq) => void taken.push({ packet, seq });

  return ({ op, key, value = "", expiration = 0, cas }) => {
    if (op === "get" || op === "delete") client[op](key, ignore);
    else client[op](key, value, { expires: expiration }, ignore);

    const encoded = taken.pop();
    if (typeof encoded?.seq !== "number") throw changedMemberError("memjs", "perform");
    cas?.copy(encoded.packet, CAS_AT);
    return encoded;
  };
}

/**
 * memjs's own class. If a subclass added a prefix to its keys, its locks wouldn't exclude those of other
 * clients.
 */
function classOf(client: MemcachedLike): ClientClass {
  let prototype = client.constructor.prototype as object;
  while ("perform" in Object(Object.getPrototypeOf(prototype)))
    prototype = Object.getPrototypeOf(prototype) as object;
  return prototype.constructor as ClientClass;
}
