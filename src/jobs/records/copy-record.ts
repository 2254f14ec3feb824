/** Merges the copies of one job's record, for `core/admin/copy-jobs.ts`. */
import type { CopiedRecord, CopyRecord, CopyTargets, LockerCore } from "../../core/locker/core.js";
import { isDeepStrictEqual } from "node:util";
import { optionalRequest } from "../../core/locker/endpoint/endpoint.js";
import { query } from "../../core/locker/query/query.js";
import { isJob, NO_JOB } from "../rules/job-record.js";
import { hasLapsed } from "../rules/job-retention.js";
import { agreedClaimAgeMs, mergeCopies } from "../rules/last-run.js";
import { createJobCore, type JobCore } from "./job-core.js";

/** For a locker that has no jobs of its own. */
export function recordCopier(locker: LockerCore): CopyRecord {
  const core = createJobCore(locker);
  return (name, targets) => copyRecord(core, name, targets);
}

export async function copyRecord(
  core: JobCore,
  name: string,
  { members, joining }: CopyTargets,
): Promise<CopiedRecord> {
  const { system, clockWatch } = core;
  const nowMs = clockWatch.timeOfDayMs();
  const answers = await Promise.all(
    members.map((endpoint) =>
      query(core, endpoint, (session) => optionalRequest(core.replicaOf(session).read(name))),
    ),
  );

  const replies = answers.map((answer) => (answer.kind === "reply" ? answer.reply : "fault"));
  const record = mergeCopies(replies, NO_JOB);
  const claimAgeMs = agreedClaimAgeMs(replies, record, system.wallMs());

  // A corrupt copy is left to the job's hosts, which report it when they replace it.
  const behind = members.filter((_, i) => {
    const reply = replies[i];
    return (
      typeof reply === "object" && reply.corruption === undefined && !isDeepStrictEqual(reply.record, record)
    );
  });
  const targets =
    isDeepStrictEqual(record, NO_JOB) || hasLapsed(record, nowMs) ? [] : [...behind, ...joining];
  // A server that is joining may soon have the only copy.
  const update = { record, claimAgeMs, mustWrite: joining.length > 0 };
  const written = await Promise.all(
    targets.map((endpoint) =>
      query(core, endpoint, (session) => optionalRequest(core.replicaOf(session).merge(name, update))),
    ),
  );
  const faults = [...answers, ...written].flatMap((answer) =>
    answer.kind === "fault" ? [answer.error] : [],
  );
  return { faults, isLive: isJob(record) && !hasLapsed(record, nowMs) };
}
