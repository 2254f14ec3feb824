/** The parts of a locker that every operation uses. */
import type { BackendError } from "../errors/errors.js";
import type { Endpoint } from "./endpoint/endpoint.js";
import type { Hedging } from "./endpoint/hedging.js";
import type { MembershipTracker } from "./membership/tracker.js";
import type { LockerParts } from "./membership/parts.js";
import type { FairnessPause } from "./time/fairness-pause.js";

export interface LockerCore extends LockerParts {
  readonly membership: MembershipTracker;
  readonly hedging: Hedging;
  readonly fairnessPause: FairnessPause;
  readonly hooks: LockerHooks;
}

/** Set by `createJobs`, so that the lock needs none of its code. */
interface LockerHooks {
  onDrain?: (drainMs: number) => void;
  copyRecord?: CopyRecord;
}

/** Merges the members' copies of one job record, and writes the result to the targets that lack it. */
export type CopyRecord = (name: string, targets: CopyTargets) => Promise<CopiedRecord>;

export interface CopyTargets {
  readonly members: readonly Endpoint[];
  readonly joining: readonly Endpoint[];
}

export interface CopiedRecord {
  readonly faults: readonly BackendError[];
  /** False if the job has been forgotten or has lapsed. */
  readonly isLive: boolean;
}
