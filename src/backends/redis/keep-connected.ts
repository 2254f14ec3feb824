/**
 * Keeps a connection of the adapter's own open: to a server, a Cluster, or the primary of a Sentinel group.
 */
import { KeptConnection, type OpenConnection } from "../connection/kept-connection.js";
import { connectTimeoutOf, nameOf, type RedisLike } from "./client.js";
import { dial } from "./dial.js";
import { notConnected } from "./faults.js";
import { Sentinels, usesSentinels } from "./sentinels.js";

export type RedisConnection = Pick<
  KeptConnection<RedisLike>,
  "current" | "now" | "soon" | "connect" | "state" | "close"
>;

/** Connects at once, and reconnects after every loss. `onOpen` is called for each new connection. */
export function keepConnected(
  user: RedisLike,
  onOpen: (connection: OpenConnection<RedisLike>) => void,
): RedisConnection {
  return new KeptRedis(user, onOpen, usesSentinels(user) ? new Sentinels(user) : undefined);
}

class KeptRedis extends KeptConnection<RedisLike> {
  readonly #sentinels: Sentinels | undefined;

  constructor(
    user: RedisLike,
    onOpen: (connection: OpenConnection<RedisLike>) => void,
    sentinels: Sentinels | undefined,
  ) {
    const name = nameOf(user);
    super({
      name,
      dial: (link) => (sentinels === undefined ? dial(user, link) : sentinels.dialPrimary(link)),
      faultOf: (error) => notConnected(name, error),
      connectTimeout: () => connectTimeoutOf(user),
      isInOrder: !user.isCluster,
      isVolatile: true,
      // A server that has restarted must be noticed at once, because its quarantine only starts then.
      staysConnected: true,
      onOpen,
    });
    this.#sentinels = sentinels;
  }

  override async close(): Promise<void> {
    await Promise.all([super.close(), this.#sentinels?.close()]);
  }
}
