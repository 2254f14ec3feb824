/**
 * Keeps a job from skipping itself. Suppose a script tries its own lock, and a crontab starts it with
 * `quorum-lock run` on the same key. The script would find the key held on every host, every night, and exit
 * with 0. `run` names its lock in the environment, so that try can fail instead.
 */
import { LockHeldError } from "../errors/errors.js";
import type { Engine } from "../locker/engine.js";
import { skipIfRefused } from "./methods.js";

interface Try {
  /** The key on the backends, if it isn't the name that the caller used. */
  readonly key?: string;
  readonly signal: AbortSignal | undefined;
}

/** Like `skipIfRefused`, but also rejects if the holder is the `run` that has started this process. */
export async function skipUnlessEnclosed(engine: Engine, error: unknown, tried: Try): Promise<undefined> {
  const blocked =
    error instanceof LockHeldError ? await blockedByEnclosingRun(engine, error, tried) : undefined;
  if (blocked !== undefined) throw blocked;
  return skipIfRefused(error);
}

/**
 * Resolves to the error to throw if the `run` that has started this process holds the key. Only a try for
 * that run's key reads the backends, and may then reject as `Locker.isLocked` does.
 */
export async function blockedByEnclosingRun(
  engine: Engine,
  refusal: LockHeldError,
  { key = refusal.key, signal }: Try,
): Promise<LockHeldError | undefined> {
  const token = inheritedToken(key);
  // A daemon keeps its variables long after that lock has ended, so the key alone proves nothing.
  if (token === undefined || !(await engine.isHeldWith(key, token, signal))) return undefined;

  const { votes, attempts, waitedMs, retryAfterMs } = refusal;
  const data = { key: refusal.key, votes, attempts, waitedMs, retryAfterMs };
  return new LockHeldError(data, { kind: "enclosing-run" });
}

function inheritedToken(key: string): number | undefined {
  const { QUORUM_LOCK_KEY, QUORUM_LOCK_TOKEN, QUORUM_LOCK_TOKENS = "{}" } = process.env;
  try {
    const text: unknown = QUORUM_LOCK_KEY === key ? QUORUM_LOCK_TOKEN : JSON.parse(QUORUM_LOCK_TOKENS)[key];
    return typeof text === "string" ? Number(text) : undefined;
  } catch {
    // `run` hasn't set a variable that isn't a JSON object.
    return undefined;
  }
}
