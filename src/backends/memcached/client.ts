/** The part of a memjs client that the adapter uses, and how it creates its own clients. */
import type { Socket } from "node:net";
import { KEEP_ALIVE_MS } from "../shared/keep-alive.js";
import { createStatsFilter } from "./stats-filter.js";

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
  readonly servers: readonly [{ readonly connected: boolean; readonly _socket?: Socket | undefined }];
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

/**
 * A new client with the same server and credentials, and without retries. It must not be used for a second
 * connection, because memjs would mix up the bytes that it has read from the two.
 */
export function oneConnection(template: MemcachedLike, timeoutMs: number): OneConnection {
  // memcached() has checked that there is exactly one server.
  const server = template.servers[0] as object;
  const read = (option: string): unknown => Reflect.get(server, option);
  const Client = template.constructor as new (servers: readonly object[], options: object) => OneConnection;
  const Server = server.constructor as new (
    host: unknown,
    port: unknown,
    username: unknown,
    password: unknown,
    options: object,
  ) => { responseHandler(bytes: Buffer): void };

  // Longer than the adapter's own timeout, so that ours fires first.
  const timeout = (2 * timeoutMs) / 1_000;
  const options = { timeout, conntimeout: timeout, keepAlive: true, keepAliveDelay: KEEP_ALIVE_MS / 1_000 };
  const own = new Server(read("host"), read("port"), read("username"), read("password"), options);

  const [parse, filter] = [own.responseHandler.bind(own), createStatsFilter()];
  own.responseHandler = (bytes) => parse(filter(bytes));
  return new Client([own], { retries: 0, failover: false, logger: { log: () => undefined } });
}

/** The settings for the renewal worker. */
export function dataOf({ servers: [server] }: MemcachedLike): object {
  const { host, port, username, password } = server as Readonly<Record<string, unknown>>;
  return { host, port, username, password };
}

export function nextSeq(client: OneConnection): number {
  if (client.seq < 0 || client.seq >= MAX_SEQ) client.seq = 0;
  client.incrSeq();
  return client.seq;
}

export function nameOf({ servers }: MemcachedLike): string {
  const [server] = servers;
  return `${server?.host ?? "localhost"}:${server?.port ?? 11_211}`;
}
