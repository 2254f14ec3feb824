import type { BackendStatus, ServersStatus } from "../locker/report/status.js";

/** The state of one locker. */
export interface LockerStatus {
  /** Undefined until a backend has reported the membership. */
  readonly servers: ServersStatus | undefined;
  /** The number of calls that are acquiring or waiting for a lock, not counting `tryAcquire`. */
  readonly waiters: number;
  /** The number of leases held. */
  readonly leases: number;
  /**
   * In the order of the locker's backends. A lock needs `servers.quorum` of them to be "voting", and more
   * than half to be "voting" or "spare".
   */
  readonly backends: readonly BackendStatus[];
}
