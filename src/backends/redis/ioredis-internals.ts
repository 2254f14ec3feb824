/** What the adapter uses of ioredis beyond its documented API. See docs/internals/adapters.md. */
import type { RedisLike } from "./client.js";

type Selection = { readonly select?: unknown } | null;

/** The database that an ioredis client is in. While it reconnects, it remembers the one to return to. */
export function selectedDatabaseOf(client: RedisLike): string | undefined {
  // Every request asks this, and `fieldOf` is slow.
  const { prevCondition, condition } = client as Partial<Record<"prevCondition" | "condition", Selection>>;
  const selected = prevCondition?.select ?? condition?.select;
  return selected === undefined ? undefined : String(Number(selected));
}
