/** The test that all stores share can't cover this, because its Redis is durable, and so names no server. */
import { Redis } from "ioredis";
import { expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { DEPLOYMENT, test } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";

await describeWithServer("redis-7", "the metadata record", (name) => {
  test("is only written to the server that was read", async ({ server, after }) => {
    const client = new Redis((await server({ server: name })).url, { lazyConnect: true });
    const store = redis(client).open(DEPLOYMENT);
    after(() => store.close());
    const { origin } = await store.read([], { mayLockForMs: undefined });

    expect(await store.swapMetadata("a quarantine", undefined, "another")).toBe("conflict");
    expect(await store.swapMetadata("a quarantine", undefined, origin)).toBe("written");
  });
});
