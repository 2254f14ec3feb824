/**
 * Invariants that stay enabled in production, as in TigerBeetle's style guide. A violation is always a bug in
 * quorum-lock, never a mistake by its user.
 */
import { overlap } from "./quorum.js";
import type { Instant } from "./time.js";

/** Thrown when quorum-lock violates one of its own invariants. Please report it as a bug. */
export class InvariantError extends Error {
  readonly code = "INTERNAL_ERROR";
  override readonly name: string = "InvariantError";
}

export function assert(condition: boolean, invariant: string): asserts condition {
  if (!condition) broken(invariant);
}

export function broken(invariant: string): never {
  throw new InvariantError(`quorum-lock violated an internal invariant: ${invariant}`);
}

/** The facts about a lease that was just won or extended. */
export interface Promised {
  readonly token: bigint;
  /** The highest fence among the votes that counted. */
  readonly fence: bigint;
  readonly quorum: number;
  /** The number of backends. */
  readonly size: number;
  /** The time just before the first request was sent. */
  readonly sentAt: Instant;
  readonly ttlMs: number;
  readonly validUntil: Instant;
}

/** Returns the invariant that a lease violates, if any. The caller gives up the lease instead of crashing. */
export function brokenBy(lease: Promised): string | undefined {
  const { token, fence, quorum, size, sentAt, ttlMs, validUntil } = lease;
  if (overlap(quorum, size) < 1) return "any two quorums share a server";
  if (fence > token) return "the token is at least as high as the fence of every vote";
  if (validUntil > sentAt + ttlMs) return "a lease ends before its records do";
  return undefined;
}

/** The default branch of an exhaustive `switch`. The compiler checks that it is unreachable. */
export function unreachable(value: never): never {
  throw new InvariantError(`quorum-lock encountered an unexpected value: ${String(value)}`);
}
