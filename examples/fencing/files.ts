/**
 * A file system can't compare tokens, so this never overwrites a file. Each version gets a new name, and a
 * guard protects the current name. At worst, a stale holder leaves a file that nobody reads.
 */
import { randomUUID } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import type { Lease } from "quorum-lock";

/** The name of the current version. Both methods are guarded, for example by `redisGuard`. */
interface Pointer {
  get(lease: Lease): Promise<string>;
  set(lease: Lease, name: string): Promise<void>;
}

export async function deposit(current: Pointer, lease: Lease, amount: number) {
  const balance = Number(await readFile(await current.get(lease), "utf8"));
  const name = `balances/${lease.token}-${randomUUID()}`;
  await writeFile(name, String(balance + amount), { flush: true });
  await current.set(lease, name);
}
