/** A locker's core, plus what every request for a job record goes through. */
import type { LockerCore } from "../../core/locker/core.js";
import type { BackendSession } from "../../core/store/backend.js";
import { JobQueue } from "./job-queue.js";
import { JobReporter } from "./job-reporter.js";
import { Replica } from "./replica.js";

export interface JobCore extends LockerCore {
  readonly jobQueue: JobQueue;
  readonly events: JobReporter;
  /** Always the same replica for a session, because it remembers the records that it has just seen. */
  replicaOf(session: BackendSession): Replica;
}

export function createJobCore(core: LockerCore): JobCore {
  const replicas = new Map<BackendSession, Replica>();
  return {
    ...core,
    jobQueue: new JobQueue(core),
    events: new JobReporter(core.resolved.logger),
    replicaOf(session) {
      const replica = replicas.get(session) ?? new Replica(session);
      replicas.set(session, replica);
      return replica;
    },
  };
}
