import type { Locker } from "quorum-lock";
import type { RedisGuard } from "quorum-lock/guard/redis";

// Redis doesn't roll back a script that fails, so this checks everything first, and writes with one command.
const MOVE = `
  local from, to = tonumber(redis.call('GET', KEYS[1])), tonumber(redis.call('GET', KEYS[2]))
  local amount = tonumber(ARGV[1])
  if KEYS[1] == KEYS[2] or not (from and to and amount > 0 and from >= amount) then
    return redis.error_reply('declined')
  end
  redis.call('MSET', KEYS[1], from - amount, KEYS[2], to + amount)`;

export async function transfer(locker: Locker, kv: RedisGuard, from: number, to: number, amount: number) {
  const lockKeys = [`account:${from}`, `account:${to}`];
  const keys = lockKeys.map((key) => `{${key}}:balance`);
  await locker.withLock(lockKeys, (lease) => kv.eval(lease, MOVE, { keys, args: [amount] }));
}
