/** For tests that need to know why a call that doesn't wait has failed, which `tryAcquire` doesn't say. */
import type { AcquireOptions, Lease, Locker, MultiLease, PermitLease, Semaphore } from "../../src/index.js";
import { acquireFailureOf, type AcquireFailure } from "../../src/core/locker/report/acquire-failure.js";

export type Refusal = AcquireFailure & { readonly acquired: false };
type Outcome<Held> = (Held & { readonly acquired: true }) | Refusal;

export function tryWithDetails(
  locker: Locker,
  key: string,
  options?: AcquireOptions,
): Promise<Outcome<Lease>>;
export function tryWithDetails(
  locker: Locker,
  keys: readonly string[],
  options?: AcquireOptions,
): Promise<Outcome<MultiLease>>;
export function tryWithDetails(
  locker: Locker,
  key: string | readonly string[],
  options?: AcquireOptions,
): Promise<Outcome<object>> {
  return outcomeOf(locker.acquire(key as string, { ...options, waitMs: 0 }));
}

export function tryPermitWithDetails(semaphore: Semaphore): Promise<Outcome<PermitLease>> {
  return outcomeOf(semaphore.acquire({ waitMs: 0 }));
}

async function outcomeOf<Held extends object>(acquiring: Promise<Held>): Promise<Outcome<Held>> {
  try {
    return Object.assign(await acquiring, { acquired: true as const });
  } catch (error) {
    const refusal = acquireFailureOf(error);
    if (refusal === undefined) throw error;
    return { ...refusal, acquired: false };
  }
}
