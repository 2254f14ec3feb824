/** `quorum-lock check`: checks backend health and configuration. */
import type { BackendHealth } from "../../../core/admin/check-health.js";
import type { ResolvedOptions } from "../../../core/options/locker.js";
import { readCommonOptions } from "../common-options.js";
import { EXIT } from "../exit-codes.js";
import { field, list, oneOf, printJson, type JsonFields } from "../output/json.js";
import { withLocker } from "../open-locker.js";
import type { Arguments } from "../command-spec.js";
import { print } from "../output/terminal.js";
import { tryLock } from "../check/test-lock.js";
import {
  diagnose,
  findingsOf,
  isNotAMember,
  TOPICS,
  type BackendReport,
  type CheckFinding,
  type CheckReport,
  type TestLocks,
} from "../../diagnosis/diagnose.js";
import { jobFindings } from "../check/job-findings.js";
import { checkReportText } from "../check/report.js";

const FINDING: JsonFields<CheckFinding> = {
  level: field(
    oneOf("good", "warning", "problem"),
    "problem: locks are unsafe or unavailable, or a server is nearly full; warning: locks or backups may be at risk, or a job is failing",
    "level",
  ),
  topic: field(oneOf(...TOPICS), "what the finding is about", "topic"),
  text: field("string", "human-readable; the wording may change", "text"),
  remedy: field("string | null", "human-readable advice on what to do", "remedy"),
};

const BACKEND: JsonFields<BackendReport> = {
  backend: field("string", "the backend's name", "backend"),
  server: field("string | null", "product and version", "server"),
  state: field(
    oneOf("voting", "quarantined", "new", "refused", "unreachable", "duplicate"),
    "new: removed, wiped or never used; refused: it rejects these options, this user or all writes; duplicate: the same server as an earlier backend",
    "state",
  ),
  latencyMs: field("number | null", "the round trip of one request on an open connection", "latencyMs"),
  clockOffsetMs: field(
    "integer | null",
    "how far its wall clock is ahead of this host's",
    ({ clock }) => clock?.offsetMs,
  ),
  findings: list("problems first", ({ findings }) => findings, FINDING),
};

export const fields: JsonFields<CheckReport> = {
  backends: list("in the configured order", ({ backends }) => backends, BACKEND),
  overall: list("findings about the deployment as a whole", ({ overall }) => overall, FINDING),
  votes: field("integer", "how many backends are voting", "votes"),
  quorum: field("integer", "how many backends form a quorum", "quorum"),
  ready: field("integer", "how many listed backends could store a lock, members or not", "ready"),
  listMajority: field("integer", "how many of those a lock needs", "listMajority"),
};

export async function check(args: Arguments): Promise<number> {
  const report = await withLocker(await readCommonOptions(args), async (locker, options) => {
    const isReadOnly = args.has("read-only");
    const examined = await locker.admin.checkHealth({ startsRecovery: !isReadOnly });
    const testLocks = isReadOnly ? new Map() : await tryAll(examined, options);
    const { deployment, ttlMs, configuredQuorum } = options;
    const diagnosis = diagnose(examined, { ...deployment, ttlMs, configuredQuorum }, testLocks);
    return { ...diagnosis, overall: [...diagnosis.overall, ...(await jobFindings(locker, diagnosis))] };
  });

  if (args.has("json")) printJson(report, fields);
  else print(checkReportText(report));
  const bad = findingsOf(report).some(({ finding }) => finding.level === "problem");
  return bad ? EXIT.problem.code : EXIT.ok.code;
}

/** Takes a test lock on each backend that responded. */
async function tryAll(
  examined: readonly BackendHealth[],
  { backends, deployment }: ResolvedOptions,
): Promise<TestLocks> {
  const hasResponded = examined.map((each) => each.status.kind === "reply" || isNotAMember(each));
  const answering = backends.filter((_, i) => hasResponded[i]);
  const results = answering.map(
    async (backend) => [backend.name, await tryLock(backend, deployment)] as const,
  );
  return new Map(await Promise.all(results));
}
