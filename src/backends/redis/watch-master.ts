/**
 * Polls a Sentinel for the primary's address four times a second, because after a manual failover the old primary
 * keeps accepting writes for ten seconds.
 *
 * We don't use ioredis's `failoverDetector`. It misses events while its Sentinel connections are down, keeps using
 * old passwords, prints a stack trace for every Sentinel that is down, and may outlive its client.
 */
import { SAFE, type RedisLike } from "./client.js";

const POLL_INTERVAL_MS = 250;

interface SentinelSettings {
  readonly sentinels: readonly { readonly host?: string; readonly port?: number }[];
  readonly name: string;
  readonly sentinelUsername?: string | null;
  readonly sentinelPassword?: string | null;
  readonly sentinelTLS?: object;
}

/** Calls `moved` when the primary changes. Does nothing without Sentinels. Returns a function that stops watching. */
export function watchMaster(user: RedisLike, moved: () => void): () => void {
  const settings = user.options as SentinelSettings;
  if (!Array.isArray(settings.sentinels)) return () => undefined;
  let turn = 0;
  let sentinel: RedisLike | undefined;
  let master: string | undefined;
  let timer: NodeJS.Timeout | undefined;
  let isStopped = false;
  poll();

  function poll(): void {
    sentinel ??= openSentinel(user, turn++);
    sentinel
      .call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", settings.name)
      .then(
        (address) => {
          const before = master;
          master = String(address);
          if (!isStopped && before !== undefined && before !== master) moved();
        },
        () => {
          sentinel?.disconnect();
          sentinel = undefined;
        },
      )
      .finally(() => {
        if (!isStopped) timer = setTimeout(poll, POLL_INTERVAL_MS);
      });
  }

  return () => {
    isStopped = true;
    clearTimeout(timer);
    sentinel?.disconnect();
  };
}

/** Connects with the current credentials of the user's client. */
function openSentinel(user: RedisLike, turn: number): RedisLike {
  const { sentinels, sentinelUsername, sentinelPassword, sentinelTLS } = user.options as SentinelSettings;
  const { host = "127.0.0.1", port = 26_379 } = sentinels[turn % sentinels.length] ?? {};
  const sentinel = user.duplicate({
    ...SAFE,
    disableClientInfo: true,
    // Lets the first command wait for the connection.
    enableOfflineQueue: true,
    lazyConnect: true,
    sentinels: null,
    host,
    port,
    username: sentinelUsername ?? null,
    password: sentinelPassword ?? null,
    tls: sentinelTLS,
    db: 0,
    readOnly: false,
  });
  sentinel.on("error", () => undefined);
  return sentinel;
}
