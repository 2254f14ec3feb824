/** One host locks a key, and another releases it. */
import { expect } from "vitest";
import type { RecipeCase } from "./recipe-case.js";

const TTL_MS = 3_600_000;

export const detachCases: readonly RecipeCase[] = [
  {
    name: "a detached long lock outlasts its locker, and another host releases it once",
    async run(hosts) {
      const [web, worker, next] = [await hosts.locker(), await hosts.locker(), await hosts.locker()];
      const key = `${hosts.prefix}order`;
      const lease = await web.acquire(key, { ttlMs: TTL_MS, keepAlive: false });
      const text = await lease.detach({ mayEndEarly: true });
      await web.close();
      expect((await next.admin.inspect(key)).remainingMs).toBeGreaterThan(0.9 * TTL_MS);

      expect(await worker.releaseDetached(text)).toBe("released");
      const successor = await next.acquire(key);
      expect(successor.token).toBeGreaterThan(lease.token);
      expect(await worker.releaseDetached(text)).toBe("not-owner");
      expect(await successor.release()).toBe("released");
    },
  },
];
