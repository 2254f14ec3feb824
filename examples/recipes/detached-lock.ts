import type { Locker } from "quorum-lock";
import type { PostgresGuard } from "quorum-lock/guard/postgres";

type Message = { key: string; token: number; lock: string };

export async function submit(locker: Locker, enqueue: (message: Message) => Promise<void>) {
  // The TTL must cover the time in the queue, plus the work.
  const lease = await locker.acquire("order:42", { ttlMs: 600_000, keepAlive: false });
  let lock: string | undefined;
  try {
    lock = await lease.detach();
    await enqueue({ key: lease.key, token: lease.token, lock });
  } catch (error) {
    await (lock === undefined ? lease.release() : locker.releaseDetached(lock));
    throw error;
  }
}

export async function ship(locker: Locker, db: PostgresGuard, { key, token, lock }: Message) {
  // Throws if a newer holder has committed. After any error, the lock stays for the queue's retry.
  await db.query({ key, token }, "UPDATE orders SET state = 'shipped' WHERE id = 42");
  await locker.releaseDetached(lock);
}
