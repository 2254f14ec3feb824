/** Several keys at once and reentrant calls, on every store. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import type { RecipeCase } from "./recipe-case.js";
import { tryWithDetails } from "../../../support/try-with-details.js";

const ROUNDS = 4;
const JOB_MS = 5;

export const severalKeysCases: readonly RecipeCase[] = [
  {
    name: "several keys: hosts that take them in opposite orders exclude each other, and none is blocked",
    async run(hosts) {
      const [a, b, c] = ["a", "b", "c"].map((key) => `${hosts.prefix}${key}`) as [string, string, string];
      const inside = new Set<string>();
      const tokens = new Map<string, number>();
      const use = async (keys: readonly string[]): Promise<void> => {
        const locker = await hosts.locker();
        for (let round = 0; round < ROUNDS; round++) {
          await locker.withLock(keys, async (lease) => {
            for (const [key, token] of lease.tokens) {
              expect(inside.has(key)).toBe(false);
              inside.add(key);
              expect(token).toBeGreaterThan(tokens.get(key) ?? 0);
              tokens.set(key, token);
            }
            await sleep(JOB_MS);
            for (const key of keys) inside.delete(key);
          });
        }
      };
      await Promise.all([use([a, b]), use([b, a]), use([c, b])]);
      expect(tokens.size).toBe(3);
    },
  },
  {
    name: "reentrant: an inner call has the lease of the outer one, and other hosts neither",
    async run(hosts) {
      const key = `${hosts.prefix}a`;
      const [locker, other] = [await hosts.locker(), await hosts.locker()];
      const options = { reentrant: true };
      await locker.withLock(key, options, async (outer) => {
        const token = await locker.withLock(key, options, (inner) => inner.token);
        expect(token).toBe(outer.token);
        expect(await tryWithDetails(other, key)).toMatchObject({ acquired: false, reason: "held" });
      });
      const next = await other.acquire(key);
      await next.release();
    },
  },
];
