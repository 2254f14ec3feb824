/**
 * The types of `locker.admin`, the methods for inspecting and repairing locks.
 *
 * `inspect`, `list` and `forceRelease` are stable. Before 1.0, any release may change the other methods and
 * their reports.
 *
 * @module
 */
export type { Admin } from "./admin.js";
export type { BootstrapOptions, BootstrapReport } from "./bootstrap.js";
export type { ForcedRelease, ForceReleaseOptions, ForceReleaseReport } from "./force-release.js";
export type { BackendView, KeyReport } from "./inspect.js";
export type { HolderReport, LockReport } from "./inspect-lock.js";
export type { LongLock } from "./long-locks.js";
export type { KeyListing, ListCoverage, ListedBackend } from "./list.js";
export type { QuarantineReport, RaisedCounter, RaiseTokenReport } from "./repair.js";
export type { ChangeProgress, ChangeServersOptions, ServerChange, ServerList } from "./change-plan.js";
export type { ListOptions } from "../options/calls.js";
export type { JobState } from "../protocol/job-state.js";
export type { KeyState, LockRole } from "../protocol/key-status.js";
