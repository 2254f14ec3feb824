/**
 * The locks of a writer: the plain lock of its name, and then all slots.
 *
 * The plain lock comes first, so that a writer never keeps readers out while it waits for a plain holder.
 * Only the holder of the gate may hold some slots while it waits for the rest. Otherwise a writer and one of
 * version 0.1.0, which takes no plain lock, could get half of the slots each, and deadlock. The gate also
 * tells readers that a writer is waiting.
 */
import { AbortedError } from "../errors/errors.js";
import type { HeldLease } from "../locker/hold/held-lease.js";
import { linkSignals } from "../locker/time/interruption.js";
import type { Wait } from "../locker/time/wait.js";
import type { ResolvedAcquire } from "../options/calls.js";
import { writerSuffix } from "../protocol/owner.js";
import type { Permits } from "./permits.js";
import { awaitLastReleases, awaitReleases, partsExpiredError } from "./recipe.js";

/**
 * Resolves to the plain lock's lease, followed by the slots'. If the caller has `borrowed` the plain lock, it
 * only resolves to the slots'. Rejects as `Locker.acquire` does, and then holds none.
 */
export function acquireAsWriter(
  slots: Permits,
  given: ResolvedAcquire,
  { wait, borrowed }: { readonly wait: Wait; readonly borrowed: boolean },
): Promise<readonly HeldLease[]> {
  const options = { ...given, ownerSuffix: writerSuffix(given.ownerSuffix) };
  const take = async (): Promise<readonly HeldLease[]> => {
    for (let attempts = 1; ; attempts++) {
      const leases = await (borrowed ? takeSlots(slots, options, wait) : takeAll(slots, options, wait));
      if (leases !== undefined) return leases;
      if (attempts > 1 && wait.leftMs() === 0) throw partsExpiredError(slots.name, attempts, wait);
    }
  };
  // Unless a quorum stores the raised token under the plain key, its next holder could get a lower one.
  return slots.asGroup(options, wait, take, borrowed ? undefined : ([plain]) => plain as HeldLease);
}

/** Resolves to undefined if one of the locks was lost meanwhile. */
async function takeAll(
  slots: Permits,
  options: ResolvedAcquire,
  wait: Wait,
): Promise<readonly HeldLease[] | undefined> {
  const { core, win, hold } = slots.context;
  const plain = hold(await win(slots.name, options, wait), options);
  const taken = await takeSlots(slots, options, wait).catch(async (error: unknown) => {
    await awaitLastReleases(core, options, { releases: [plain.release()], error });
    throw error;
  });

  const leases = [plain, ...(taken ?? [])];
  if (taken === undefined || plain.remainingMs === 0) {
    await awaitReleases(core, options, releaseAll(leases));
    return undefined;
  }

  // The plain lock's token exceeds those of all earlier plain holders. But a writer of version 0.1.0 uses the
  // highest token of its slots, and may have had its turn while we waited.
  plain.token = Math.max(...leases.map(({ token }) => token));
  return leases;
}

function takeSlots(
  slots: Permits,
  options: ResolvedAcquire,
  wait: Wait,
): Promise<readonly HeldLease[] | undefined> {
  return slots.behindGate({ ...options, callKind: "internal" }, wait, (gate) =>
    allOrNone(slots, options, wait, gate),
  );
}

/** Resolves to undefined when the gate or one of the slots was lost during the wait. */
async function allOrNone(
  slots: Permits,
  options: ResolvedAcquire,
  wait: Wait,
  gate: HeldLease,
): Promise<readonly HeldLease[] | undefined> {
  const { core, win, hold } = slots.context;
  const all = linkSignals(options.signal, gate.signal);
  const wanted = { ...options, signal: all.signal };
  const leases: HeldLease[] = [];
  let failure: unknown;

  const acquired = slots.all.map((slot) =>
    win(slots.keyOf(slot), wanted, wait)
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

  const releases = releaseAll([...leases, gate]);
  const isLost =
    failure === undefined || (failure instanceof AbortedError && options.signal?.aborted !== true);
  if (!isLost) {
    await awaitLastReleases(core, options, { releases, error: failure });
    throw failure;
  }
  await awaitReleases(core, options, releases);
  return undefined;
}

function releaseAll(leases: readonly HeldLease[]): readonly Promise<unknown>[] {
  return leases.map((lease) => lease.release());
}
