/**
 * Acquires all of a group of locks, as a writer does.
 *
 * Only the holder of the gate may hold some locks while it waits for the rest. Otherwise two writers could
 * get half of the slots each, and deadlock.
 */
import { AbortedError } from "../errors/errors.js";
import type { HeldLease } from "../locker/hold/held-lease.js";
import { linkSignals } from "../locker/time/interruption.js";
import type { Wait } from "../locker/time/wait.js";
import type { ResolvedAcquire } from "../options/calls.js";
import type { Permits } from "./permits.js";
import { awaitLastReleases, awaitReleases, partsExpiredError } from "./recipe.js";

/** Rejects as `Locker.acquire` does, and then holds none. */
export function acquireAll(
  permits: Permits,
  options: ResolvedAcquire,
  wait: Wait,
): Promise<readonly HeldLease[]> {
  return permits.asGroup(options, wait, async () => {
    for (let attempts = 1; ; attempts++) {
      const leases = await permits.behindGate({ ...options, callKind: "internal" }, wait, (gate) =>
        allOrNone(permits, options, wait, gate),
      );
      if (leases !== undefined) return leases;
      if (attempts > 1 && wait.leftMs() === 0) throw partsExpiredError(permits.name, attempts, wait);
    }
  });
}

/** Resolves to undefined when the gate or one of the locks was lost during the wait. */
async function allOrNone(
  permits: Permits,
  options: ResolvedAcquire,
  wait: Wait,
  gate: HeldLease,
): Promise<readonly HeldLease[] | undefined> {
  const { core, win, hold } = permits.context;
  const all = linkSignals(options.signal, gate.signal);
  const wanted = { ...options, signal: all.signal };
  const leases: HeldLease[] = [];
  let failure: unknown;

  const acquired = permits.all.map((permit) =>
    win(permits.keyOf(permit), wanted, wait)
      .then((acquired) => hold(acquired, wanted))
      .then(
        (lease) => leases.push(lease),
        (error: unknown) => {
          failure ??= error;
          all.abort();
        },
      ),
  );
  await Promise.all(acquired);
  all.stop();
  if (failure === undefined && leases.every(({ remainingMs }) => remainingMs > 0)) return leases;

  const releases = [...leases, gate].map((lease) => lease.release());
  const isLost =
    failure === undefined || (failure instanceof AbortedError && options.signal?.aborted !== true);
  if (!isLost) {
    await awaitLastReleases(core, options, { releases, error: failure });
    throw failure;
  }
  await awaitReleases(core, options, releases);
  return undefined;
}
