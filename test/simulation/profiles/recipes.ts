/** Locks on several keys, semaphores and read/write locks. */
import { INSIDE, NO_LOSSES, only, SMALL, UNFINISHED } from "./common.js";
import type { Profile } from "./profile.js";

/** The only faults are small delays, and every waiter is served. */
const PEACE = {
  n: 3,
  clients: 4,
  calls: true,
  quorum: "majority",
  setUp: 1,
  ttlMs: [5_000, 10_000],
  waitMs: [1_000, 1_000],
  inOrder: true,
  ending: "graceful",
  maxHopMs: 3,
  tailMs: 6,
  durationMs: 300,
  paceMs: 14,
  maxRoomMs: 120,
  faults: only({ delay: 1 }),
} as const;

export const RECIPES = {
  "several-keys": {
    ...INSIDE,
    ...SMALL,
    what: "several keys at once, and nested calls; holders are stalled, killed and partitioned, and their locks are revoked",
    // Its planted bug is rare, and was only found without hedging. "several-keys-any-order" locks
    // several keys with the default.
    fanOut: "all",
    several: true,
    keys: 4,
    durationMs: 160,
    paceMs: 8,
    faults: { ...NO_LOSSES, "force release": 3 },
  },
  "several-keys-any-order": {
    ...INSIDE,
    ...SMALL,
    what: "several keys at once, in any order, while nothing goes wrong but small delays: every call gets them",
    several: true,
    keys: 3,
    calm: true,
    // Turns have a profile of their own.
    calls: false,
    ttlMs: [5_000, 10_000],
    waitMs: [2_000, 2_000],
    retryDelayMs: [5, 30],
    inOrder: true,
    setUp: 1,
    ending: "graceful",
    maxHopMs: 3,
    tailMs: 6,
    durationMs: 120,
    paceMs: 7,
    faults: only({ delay: 1 }),
  },
  semaphore: {
    ...INSIDE,
    what: "a semaphore with two permits; data loss at any time",
    sharing: { kind: "semaphore", permits: 2 },
    clients: 4,
    faults: {},
  },
  "semaphore-progress": {
    ...INSIDE,
    what: "a semaphore of two permits while nothing goes wrong but small delays: nobody waits while one is free",
    sharing: { kind: "semaphore", permits: 2 },
    ...PEACE,
  },
  "read-write": {
    ...UNFINISHED,
    what: "readers and writers that are killed, paused and partitioned; no data loss",
    sharing: { kind: "read/write" },
    n: 3,
    clients: 3,
    workers: 2,
    durationMs: 250,
    paceMs: 17,
    faults: NO_LOSSES,
  },
  "read-write-progress": {
    ...INSIDE,
    what: "readers and writers while nothing goes wrong but small delays: nobody waits while nobody has the lock",
    sharing: { kind: "read/write" },
    ...PEACE,
    // Longer than a process admits readers to a slot before it checks for waiters.
    durationMs: 3_000,
    paceMs: 140,
    stepMs: 150,
    idleMs: 100,
    clients: 2,
    workers: 3,
    waitMs: [5_000, 5_000],
  },
} as const satisfies Readonly<Record<string, Profile>>;
