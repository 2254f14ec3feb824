/** The part of the renewal worker that is only loaded once a callback blocks. */
import { parentPort } from "node:worker_threads";
import { reopen } from "../config/reopen.js";
import { describeError } from "../errors/errors.js";
import { WorkerExtender, openCore, type OpenedLocker } from "../locker/hold/worker-extender.js";
import type { LeaseTable } from "../locker/hold/lease-table.js";
import type { LockerData, WorkerReport } from "../locker/hold/renewal-worker.js";
import type { System } from "../protocol/time.js";

/** `known` is indexed by locker number. */
export function createExtender(
  table: LeaseTable,
  system: System,
  known: readonly LockerData[],
): WorkerExtender {
  return new WorkerExtender(table, {
    system,
    open: (locker, holdsLease) => open(locker, known[locker], { system, holdsLease }),
    onUnreachable,
  });
}

async function open(
  locker: number,
  data: LockerData | undefined,
  context: Parameters<typeof openCore>[2],
): Promise<OpenedLocker | undefined> {
  if (data === undefined) return undefined;
  try {
    const opened = await Promise.all(data.backends.map(reopen));
    const backends = opened.map(({ backend }) => backend);
    return {
      core: openCore({ ...data.options, backends }, data, context),
      close: () => opened.forEach(({ close }) => void close?.()),
    };
  } catch (error) {
    // For instance, a client that is installed but fails to load.
    report({ locker, obstacle: { kind: "cannot-run", reason: describeError(error) } });
    return undefined;
  }
}

function onUnreachable(locker: number, reason: string | undefined): void {
  report({ locker, obstacle: reason === undefined ? undefined : { kind: "cannot-connect", reason } });
}

/** The main thread emits the warning. */
function report(message: WorkerReport): void {
  // eslint-disable-next-line unicorn/require-post-message-target-origin -- A port has no origin.
  parentPort?.postMessage(message);
}
