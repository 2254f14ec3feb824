/** A duplicate of a client has its options, but not the database that it has selected since. */
import { createClient } from "redis";
import { expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { test } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";

await describeWithServer("redis-7", "the user's client", () => {
  test.for(["ioredis", "node-redis"])(
    "of %s is refused while it is in another database",
    async (driver, { server, client, locker, after }) => {
      const running = await server();
      const user =
        driver === "ioredis"
          ? client(running, { db: 2 })
          : await createClient({ url: `${running.url}/2` }).connect();
      after(() => user.disconnect());
      const locks = locker({ backends: [redis(user, { durable: true })] });

      await user.select(5);
      await expect(locks.tryAcquire("k")).rejects.toThrow("has selected the database 5");
      await user.select(2);
      expect(await locks.withLock("k", () => "ran")).toBe("ran");
    },
  );

  test.for(["is blocked", "may not run CLIENT INFO"])(
    "is refused even if it %s",
    async (obstacle, { server, locker, after }) => {
      const user = await createClient({ url: (await server()).url }).connect();
      after(() => user.destroy());
      await user.select(5);
      if (obstacle === "is blocked") user.blPop("queue", 0).catch(() => undefined);
      else await user.aclSetUser("default", "-client|info");

      const locks = locker({ backends: [redis(user, { durable: true })] });
      await expect(locks.tryAcquire("k")).rejects.toThrow("has selected the database 5");
    },
  );

  test("doesn't keep us from locking while it is blocked", async ({ server, locker, after }) => {
    const user = await createClient({ url: (await server()).url }).connect();
    after(() => user.destroy());
    user.blPop("queue", 0).catch(() => undefined);

    const locks = locker({ backends: [redis(user, { durable: true })], waitMs: 0 });
    expect(await locks.withLock("k", () => "ran")).toBe("ran");
  });
});
