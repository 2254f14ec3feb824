/** Invariants that stay on in production: a broken one is a bug of quorum-lock, never of its user. */
import { overlap } from "./quorum.js";
import type { Instant } from "./time.js";

/** Thrown when quorum-lock contradicts itself; please report it. */
export class InvariantError extends Error {
  readonly code = "INVARIANT";
  override readonly name: string = "InvariantError";
}

export function assert(condition: boolean, invariant: string): asserts condition {
  if (!condition) broken(invariant);
}

export function broken(invariant: string): never {
  throw new InvariantError(`quorum-lock broke its own invariant: ${invariant}`);
}

/** A lease that was won or extended. */
export interface Promised {
  readonly token: bigint;
  /** The highest one of the servers that count. */
  readonly fence: bigint;
  readonly quorum: number;
  /** The number of servers that decide. */
  readonly size: number;
  /** Before the first request. */
  readonly sentAt: Instant;
  readonly ttlMs: number;
  readonly validUntil: Instant;
}

/** The invariant that a lease breaks, if there is one. That ends the lease, and not the process. */
export function brokenBy(lease: Promised): string | undefined {
  const { token, fence, quorum, size, sentAt, ttlMs, validUntil } = lease;
  if (overlap(quorum, size) < 1) return "any two quorums share a server";
  if (fence > token) return "no server has granted more than the token";
  if (validUntil > sentAt + ttlMs) return "a lease ends before its records do";
  return undefined;
}

/** The unreachable end of a `switch` over a closed union; the compiler checks that it is unreachable. */
export function unreachable(value: never): never {
  throw new InvariantError(`quorum-lock met a value outside its own union: ${String(value)}`);
}
