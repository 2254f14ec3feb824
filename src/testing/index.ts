/**
 * Lost locks, virtual time, fault injection and the conformance suite. Works with any test runner, or none.
 *
 * **Unstable:** before 1.0, any release may change this entry point.
 *
 * @module
 */
export { loseLease } from "./lose-lease.js";
export { createVirtualTime } from "./virtual-time.js";
export type { VirtualClock, VirtualTime, VirtualTimeOptions } from "./virtual-time.js";
export type { VirtualProcess } from "./virtual-process.js";
export { VirtualTimeError } from "./virtual-clock.js";
export type { VirtualClockOptions } from "./virtual-clock.js";
export { seededRandom } from "./random.js";
export type { Random } from "./random.js";
export { faulty } from "./faulty-backend.js";
export type { CallCounts, FaultyBackend, FaultyOptions, NetworkDelay, Operation } from "./faulty-backend.js";
export { ConformanceFailure } from "./conformance.js";
export { runConformance } from "./run-conformance.js";
export type { BackendUnderTest, ConformanceOptions, ConformanceReport } from "./run-conformance.js";
export type { Instant, System, Timer, TimerPurpose } from "../core/protocol/time.js";
