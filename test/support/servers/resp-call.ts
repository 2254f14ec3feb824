// One command over a new connection.
import { Redis } from "ioredis";

export type Reply = string | number | null | Reply[];

export interface RespTarget {
  port: number;
  timeoutMs: number;
  auth?: readonly string[] | undefined;
}

const BARE = { lazyConnect: true, enableReadyCheck: false, disableClientInfo: true, protocol: 2 } as const;

/** Rejects after `timeoutMs`, when the connection fails, and with the server's error. */
export async function respCall(
  { port, timeoutMs, auth }: RespTarget,
  [name, ...args]: readonly (string | number)[],
): Promise<Reply> {
  const client = new Redis(port, "127.0.0.1", {
    ...BARE,
    commandTimeout: timeoutMs,
    disconnectTimeout: 0,
    retryStrategy: null,
  });
  client.on("error", () => undefined);
  try {
    if (auth !== undefined) await client.call("AUTH", ...auth);
    return (await client.call(String(name), ...args)) as Reply;
  } finally {
    client.disconnect();
    // Otherwise the connection would linger for a moment, and tests that count the server's clients would see
    // it.
    client.stream.destroy();
  }
}
