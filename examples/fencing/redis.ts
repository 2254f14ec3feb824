import type { Lease } from "quorum-lock";
import type { RedisGuard } from "quorum-lock/guard/redis";

export async function deposit(kv: RedisGuard, lease: Lease, amount: number) {
  const key = `{${lease.key}}:balance`; // in a cluster, the braces put this in the token's slot
  await kv.set(lease, key, Number(await kv.get(lease, key)) + amount);
}
