import type { BackendStatus, ServersStatus } from "../locker/report/status.js";

/** The state of one locker. */
export interface LockerStatus {
  readonly servers: ServersStatus;
  /** The number of calls that are acquiring or waiting for a lock, not counting `tryAcquire`. */
  readonly waiters: number;
  /** The number of leases held. */
  readonly leases: number;
  /** In the order of the locker's backends. A lock needs `servers.quorum` of them to be "voting". */
  readonly backends: readonly BackendStatus[];
}
