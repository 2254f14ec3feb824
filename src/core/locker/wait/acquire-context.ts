import type { LocalLease } from "../../errors/errors.js";
import type { LockerCore } from "../core.js";
import type { Holders } from "../query/holders.js";
import type { AttemptQueue } from "./attempt-queue.js";
import type { LocalQueue } from "./local-queue.js";
import type { WaitQueue } from "./wait-queue.js";

/** What all calls of one locker share. */
export interface AcquireContext {
  readonly core: LockerCore;
  readonly localQueue: LocalQueue;
  readonly attemptQueue: AttemptQueue;
  readonly waitQueue: WaitQueue;
  readonly localLease: (key: string) => LocalLease | undefined;
  readonly holders: Holders;
  readonly onGrant: () => void;
  /** Called whenever an attempt finds its key held. */
  readonly onRefusal: () => void;
}
