/** Lockers ask a quorum first, and copy the lock to the other servers later. */
import { INSIDE, only, QUICK } from "./common.js";
import type { Profile } from "./profile.js";

export const HEDGING = {
  hedging: {
    ...INSIDE,
    ...QUICK,
    what: "lockers that ask only a quorum at first; data loss at any time",
    n: 3,
    // Short hops and long leases leave time to ask the other backends later.
    maxHopMs: 0.5,
    ttlMs: [250, 400],
    setUp: 1,
    durationMs: 480,
    paceMs: 23,
    keys: 4,
    faults: {},
  },
  "failure-before-copy": {
    ...INSIDE,
    what: "two quick servers and a slow one, which fail before a lock is copied to the slow one",
    n: 3,
    quorum: "majority",
    clients: 3,
    keys: 4,
    maxHopMs: 1,
    slowHopMs: [3, 5],
    // A shorter lease would be copied at once. These are released before their copy, or soon after it.
    ttlMs: [5_000, 5_500],
    steps: [0, 1, 1, 2, 3],
    stepMs: 100,
    extends: 0,
    usedUp: 0,
    setUp: 1,
    durationMs: 800,
    paceMs: 90,
    faults: only({ down: 1, freeze: 1, restart: 1, "data loss": 1, stall: 2, delay: 1 }),
  },
  "copy-during-release": {
    ...INSIDE,
    ...QUICK,
    what: "lockers that ask a quorum first, and the other backends around the time of the release; no lock may leak",
    // A lock is copied after 100 to 350 ms, which is about when the longer of these leases end.
    stepMs: 110,
    setUp: 1,
    inOrder: true,
    ttlMs: [5_000, 10_000],
    waitMs: [2_000, 2_000],
    ending: "graceful",
    durationMs: 1_200,
    paceMs: 90,
    keys: 8,
    n: 3,
    maxHopMs: 1,
    faults: only({ delay: 4, late: 3, stall: 2, pause: 2, refuse: 4, freeze: 2 }),
  },
} as const satisfies Readonly<Record<string, Profile>>;
