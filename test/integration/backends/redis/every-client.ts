/**
 * Clients of versions 5 and 6 of both drivers, and of an early ioredis 5, as users make them.
 */
import { Cluster as Cluster6, Redis as Ioredis6 } from "ioredis";
import { Cluster as Cluster5, Redis as Ioredis5 } from "ioredis-5";
import { Cluster as Cluster54, Redis as Ioredis54 } from "ioredis-5.4";
import { createClient as createClient6 } from "redis";
import { createClient as createClient5 } from "redis-5";
import type { NodeRedisLike, RedisLike } from "../../../../src/backends/redis.js";

interface ClientSettings {
  /** Default: this machine. */
  readonly host?: string;
  readonly port: number;
  readonly username?: string;
  readonly password?: string;
}

/** A user's client, and how its user gives it another password. */
interface UsersClient {
  readonly client: RedisLike | NodeRedisLike;
  readonly setPassword: (password: string) => void;
  readonly close: () => void;
}

interface IoredisOptions extends ClientSettings {
  readonly host: string;
  readonly connectTimeout: number;
  readonly lazyConnect: true;
}

function ofIoredis(make: (options: IoredisOptions) => RedisLike) {
  return (settings: ClientSettings, connectTimeout = 10_000): UsersClient => {
    const client = make({ host: "127.0.0.1", lazyConnect: true, connectTimeout, ...settings });
    client.on("error", () => undefined);
    return {
      client,
      setPassword: (password) => Object.assign(client.options, { password }),
      close: () => client.disconnect(),
    };
  };
}

interface NodeRedisOptions extends Omit<ClientSettings, "host" | "port"> {
  readonly socket: { readonly host: string; readonly port: number; readonly connectTimeout: number };
}

function ofNodeRedis(make: (options: NodeRedisOptions) => NodeRedisLike) {
  return ({ host = "127.0.0.1", port, ...login }: ClientSettings, connectTimeout = 5_000): UsersClient => {
    // Never connected: the adapter only reads it.
    const client = make({ socket: { host, port, connectTimeout }, ...login });
    return {
      client,
      setPassword: (password) => Object.assign(client.options ?? {}, { password }),
      close: () => undefined,
    };
  };
}

interface SentinelOptions extends Omit<ClientSettings, "port"> {
  readonly sentinels: { readonly host: string; readonly port: number }[];
  readonly name: string;
  readonly sentinelUsername: string;
  readonly sentinelPassword: string;
  readonly lazyConnect: true;
}

type Nodes = { readonly host: string; readonly port: number }[];

interface ClusterOptions {
  readonly redisOptions: Omit<ClientSettings, "port">;
  readonly lazyConnect: true;
}

/** Clients of groups of servers. */
export const EVERY_IOREDIS = {
  "ioredis 6": {
    openSentinelClient: (options: SentinelOptions) => new Ioredis6(options),
    openCluster: (nodes: Nodes, options: ClusterOptions) => new Cluster6(nodes, options),
  },
  "ioredis 5": {
    openSentinelClient: (options: SentinelOptions) => new Ioredis5(options),
    openCluster: (nodes: Nodes, options: ClusterOptions) => new Cluster5(nodes, options),
  },
  "ioredis 5.4": {
    openSentinelClient: (options: SentinelOptions) => new Ioredis54(options),
    openCluster: (nodes: Nodes, options: ClusterOptions) => new Cluster54(nodes, options),
  },
};

export const EVERY_CLIENT = {
  "ioredis 6": ofIoredis((options) => new Ioredis6(options)),
  "ioredis 5": ofIoredis((options) => new Ioredis5(options)),
  "ioredis 5.4": ofIoredis((options) => new Ioredis54(options)),
  "node-redis 6": ofNodeRedis((options) => createClient6(options)),
  "node-redis 5": ofNodeRedis((options) => createClient5(options)),
};
