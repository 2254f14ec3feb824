/** Refreshes an expired OAuth token in one process. Replace the declared functions with your own. */
import type { Locker } from "quorum-lock";

type Tokens = { access: string; refresh: string; expiresAtMs: number };
let refreshing: Promise<string> | undefined;

export async function accessToken(locker: Locker): Promise<string> {
  const tokens = await loadTokens();
  if (tokens.expiresAtMs > Date.now()) return tokens.access;

  // Callers in this process share one promise. If each waited for the lock in turn, many would time out.
  refreshing ??= locker.withLock("refresh:crm", refreshIfExpired).finally(() => (refreshing = undefined));
  return refreshing;
}

async function refreshIfExpired(): Promise<string> {
  const tokens = await loadTokens();
  if (tokens.expiresAtMs > Date.now()) return tokens.access;

  const fresh = await requestTokens(tokens.refresh, AbortSignal.timeout(10_000));
  await saveTokens(fresh);
  return fresh.access;
}

declare function loadTokens(): Promise<Tokens>; // from your database, not a replica or a cache
declare function saveTokens(tokens: Tokens): Promise<void>;
declare function requestTokens(refreshToken: string, signal: AbortSignal): Promise<Tokens>;
