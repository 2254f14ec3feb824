import { randomUUID } from "node:crypto";
import { expect } from "vitest";
import type { MultiLeaseLike } from "../../../src/guard/shared/lease.js";

/** Fails unless `pass` raises the mark of each of five keys, and rejects a stale token in any position. */
export async function expectEveryKeyGuarded(
  pass: (lease: MultiLeaseLike) => Promise<unknown>,
): Promise<void> {
  const prefix = randomUUID();
  // Each key has its own token, so that a guard can't pass by mixing them up.
  const tokens = new Map([3, 1, 5, 2, 4].map((n) => [`${prefix}:${n}`, 10 * n]));
  await pass({ tokens });

  for (const [key, highest] of tokens) {
    const [token, code] = [highest - 1, "STALE_TOKEN"];
    await expect(pass({ tokens: new Map([...tokens, [key, token]]) })).rejects.toMatchObject({
      code,
      key,
      token,
      highest,
    });
  }
}
