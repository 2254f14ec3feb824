/** What every Redis client must do when the reply to a guarded write is lost. */
import { randomUUID } from "node:crypto";
import { expect, test } from "vitest";
import { redisGuard, type RedisGuardClient } from "../../../src/guard/redis.js";
import { eventually } from "../../support/kit.js";
import type { TcpProxy } from "../../support/servers/tcp-proxy.js";

interface Clients {
  readonly direct: RedisGuardClient;
  readonly proxied: RedisGuardClient;
  /** One for each node. */
  readonly proxies: readonly TcpProxy[];
}

const increment = "return redis.call('INCR', KEYS[1])";

export function testLostReply(connect: () => Promise<Clients>): void {
  test.for([
    ["is applied once", 33],
    ["isn't reported as stale after a newer holder has read it", 34],
  ] as const)("a write whose reply is lost %s", async ([, readersToken]) => {
    const { direct, proxied, proxies } = await connect();
    const lease = { key: randomUUID(), token: 33 };
    const key = `{${lease.key}}:count`;
    const read = (client: RedisGuardClient, token: number) =>
      redisGuard(client).get({ ...lease, token }, key);
    await redisGuard(proxied).eval(lease, increment, { keys: [key] });

    const cut = Promise.race(proxies.map((proxy) => proxy.cutAt(key, "to-client").then(() => proxy)));
    const outcome = redisGuard(proxied)
      .eval(lease, increment, { keys: [key] })
      .catch((error: unknown) => error);
    const proxy = await cut;
    // A Cluster may resend the write by way of another node, which must not be cut too.
    for (const other of proxies) if (other !== proxy) other.heal();
    await eventually("the write is applied", async () => (await read(direct, lease.token)) === "2");
    await read(direct, readersToken);
    proxy.drop();
    proxy.heal();

    expect(await outcome).toMatchObject({ code: "OUTCOME_UNKNOWN", key: lease.key });
    await eventually("the client has reconnected", () => read(proxied, readersToken));
    expect(await read(direct, readersToken)).toBe("2");
  });
}
