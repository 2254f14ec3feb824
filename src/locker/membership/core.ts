/** The parts of a locker that every operation uses. */
import type { Hedging } from "./hedging.js";
import type { MembershipTracker } from "./membership.js";
import type { LockerParts } from "./parts.js";

export interface LockerCore extends LockerParts {
  readonly membership: MembershipTracker;
  readonly hedging: Hedging;
}
