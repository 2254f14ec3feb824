/**
 * The script of the renewal worker (`core/locker/renewal-worker/renewal-worker.ts`). It reads the leases from
 * shared memory.
 */
import { parentPort, workerData } from "node:worker_threads";
import { preload, reopen } from "./config/reopen.js";
import { describeError } from "./core/errors/errors.js";
import {
  WorkerExtender,
  leaseClock,
  LEASE_POLL_INTERVAL_MS,
  openCore,
  type OpenedLocker,
} from "./core/locker/renewal-worker/worker-extender.js";
import { LeaseTable } from "./core/locker/renewal-worker/lease-table.js";
import { Preloader } from "./core/locker/renewal-worker/preloader.js";
import type { LockerData, WorkerReport } from "./core/locker/renewal-worker/renewal-worker.js";
import { processSystem } from "./core/locker/time/system.js";

const table = new LeaseTable(workerData as SharedArrayBuffer);
/** Indexed by locker number. */
const known: LockerData[] = [];
const system = leaseClock(table, processSystem);

async function open(locker: number, holdsLease: () => boolean): Promise<OpenedLocker | undefined> {
  const data = known[locker];
  if (data === undefined) return undefined;
  try {
    const { backends, close } = await reopen(data.backends);
    return { core: openCore({ ...data.options, backends }, data, { system, holdsLease }), close };
  } catch (error) {
    reportLoadFailure(locker, error);
    return undefined;
  }
}

async function load(locker: number): Promise<boolean> {
  const data = known[locker];
  if (data === undefined) return false;
  try {
    const isLoaded = await preload(data.backends, data.options);
    if (isLoaded) report({ locker, isLoaded });
    return isLoaded;
  } catch (error) {
    reportLoadFailure(locker, error);
    return false;
  }
}

/** For instance, a deployment has deleted the files, or a client is installed but broken. */
function reportLoadFailure(locker: number, error: unknown): void {
  report({ locker, obstacle: { kind: "cannot-load", reason: describeError(error) } });
}

function onUnreachable(locker: number, reason: string | undefined): void {
  report({ locker, obstacle: reason === undefined ? undefined : { kind: "cannot-connect", reason } });
}

/** The main thread emits the warning. */
function report(message: WorkerReport): void {
  // eslint-disable-next-line unicorn/require-post-message-target-origin -- A port has no origin.
  parentPort?.postMessage(message);
}

const extender = new WorkerExtender(table, { system, open, onUnreachable });
const preloader = new Preloader(table, system, load);
parentPort?.on("message", (data: LockerData) => known.push(data));
setTimeout(poll, LEASE_POLL_INTERVAL_MS);

function poll(): void {
  extender.poll();
  preloader.poll();
  if (extender.isIdle && preloader.isIdle) {
    table.waitForLease();
    // The main thread has just checked in, so this is the best moment to update the estimate of its clock.
    system.now();
  }
  setTimeout(poll, LEASE_POLL_INTERVAL_MS);
}
