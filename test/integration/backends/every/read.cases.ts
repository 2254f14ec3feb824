/** One host asks about the lock of another. */
import { expect } from "vitest";
import type { RecipeCase } from "./recipe-case.js";

const TTL_MS = 20_000;

export const readCases: readonly RecipeCase[] = [
  {
    name: "another host sees whether a key is locked, and by whom",
    async run(hosts) {
      const [editor, page] = [await hosts.locker({ label: "editor" }), await hosts.locker()];
      const [key, otherKey] = [`${hosts.prefix}held`, `${hosts.prefix}free`];
      const { token } = await editor.acquire(key, { ttlMs: TTL_MS, keepAlive: false });

      expect(await Promise.all([page.isLocked(key), page.isLocked(otherKey)])).toEqual([true, false]);
      const holder = await page.getHolder(key);
      expect(holder).toMatchObject({ label: "editor", token, heldSince: expect.any(Date) });
      expect(holder?.remainingMs).toBeGreaterThan(TTL_MS / 4);
      expect(await page.getHolder(otherKey)).toBeUndefined();
    },
  },
];
