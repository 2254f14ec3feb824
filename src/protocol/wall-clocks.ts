/** Finds out whose wall clock is wrong: that of a server, or that of this host. */
import { majority } from "./quorum.js";

/** The lead of a backend's wall clock over this process's; negative when it is behind. */
export interface ClockOffset {
  readonly offsetMs: number;
  /** The largest error of `offsetMs`: half the round trip, and the precision of the clocks. */
  readonly uncertaintyMs: number;
}

/** The lead beyond doubt, if it is more than `allowedMs`; else 0. */
export function wrongByMs({ offsetMs, uncertaintyMs }: ClockOffset, allowedMs: number): number {
  return Math.abs(offsetMs) - uncertaintyMs > allowedMs ? offsetMs : 0;
}

/**
 * The least lead of the servers over this host, if most of them say that the host is wrong, and in the same direction;
 * else 0. `leads` has one element for each server; undefined for a clock that is not known.
 */
export function hostWrongByMs(leads: readonly (ClockOffset | undefined)[], allowedMs: number): number {
  const wrong = leads.map((lead) => (lead === undefined ? 0 : wrongByMs(lead, allowedMs)));
  for (const side of [wrong.filter((ms) => ms > 0), wrong.filter((ms) => ms < 0)]) {
    if (side.length >= majority(leads.length))
      return side.toSorted((a, b) => Math.abs(a) - Math.abs(b))[0] ?? 0;
  }
  return 0;
}
