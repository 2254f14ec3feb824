/**
 * Shared by the scenarios of the membership and of `change-servers`. Servers 0, 1, 2 and 3 are called A, B, C
 * and D.
 */
import { expect } from "vitest";
import { BackendError, type Lease } from "../../../../../src/index.js";
import type { Client, ClientOptions, Stage } from "../stage.js";

export const ABC: readonly number[] = [0, 1, 2];
export const ABD: readonly number[] = [0, 1, 3];
/** A little more than the stage's quarantine. */
export const QUARANTINE_MS = 63_000;
export const MISMATCH = { code: "DEPLOYMENT_MISMATCH" };

/** A holder of "job" whose lease is valid for as long as any can be, and that no server hears from again. */
export async function frozenHolder(stage: Stage, { locker, links }: Client, ttlMs = 60_000): Promise<Lease> {
  const lease = await stage.wait(locker.acquire("job", { ttlMs, keepAlive: false }));
  await stage.time.advance(1);
  for (const link of links) link.kill();
  return lease;
}

/** Fails if the rival gets "job" while the lease is valid, if it never does, or if its token isn't higher. */
export async function expectWaitsFor(stage: Stage, lease: Lease, rival: Client): Promise<void> {
  expect(lease.remainingMs).toBeGreaterThan(0);
  const next = await stage.wait(rival.locker.acquire("job", { waitMs: 3 * QUARANTINE_MS }));
  expect(lease.remainingMs, "two holders").toBe(0);
  expect(next.token).toBeGreaterThan(lease.token);
  await stage.wait(next.release());
}

/** A client that can't reach the backends at these positions. */
export function without(stage: Stage, positions: readonly number[], options: ClientOptions = {}): Client {
  const client = stage.client(options);
  for (const position of positions) client.links[position]?.kill();
  return client;
}

/** For `beforeMembershipWrite`. */
export function loseWrite(): never {
  throw new BackendError("BACKEND_NOT_CONNECTED", { backend: "b", detail: "the write was lost" });
}

/** The membership that each server stores, as in "b1 b2 b3", or else "blank" or "retired". */
export function membershipsOn(stage: Stage): Promise<readonly string[]> {
  const membershipOn = async (_: unknown, index: number): Promise<string> => {
    const { membership } = await stage.session(index).readMembership({ readOnly: true });
    if (membership === undefined) return "blank";
    return membership.isRetired ? "retired" : membership.servers.join(" ");
  };
  return Promise.all(stage.memoryBackends.map(membershipOn));
}
