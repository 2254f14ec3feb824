/** The health check for etcd. */
import type { HealthCheck, Finding } from "../../core/store/backend.js";
import { ALARM_OFF } from "../../core/errors/errors.js";
import { COMPACTION_PRICE } from "../../core/errors/remedies.js";
import { good, NEARLY_FULL, problem, unread, versionFinding } from "../shared/findings.js";
import type { EtcdAlarm, EtcdStatus } from "./client.js";
import type { EtcdConnection } from "./connection.js";

const MIN_VERSION = "3.4";
const MIB = 2 ** 20;
const DEFAULT_QUOTA_BYTES = 2_048 * MIB;
const UNKNOWN_QUOTA = unread(
  "storage",
  "its quota is unknown, because its /metrics could not be read",
  "alert on its metrics etcd_mvcc_db_total_size_in_bytes and etcd_server_quota_backend_bytes",
);

export async function checkHealth(connection: EtcdConnection): Promise<HealthCheck> {
  const [status, { alarms = [] }, quotaBytes] = await Promise.all([
    connection.call(({ maintenance }) => maintenance.status()),
    connection.call(({ maintenance }) => maintenance.alarm({ action: "Get" })),
    connection.quotaBytes(),
  ]);
  return {
    server: `etcd ${status.version}`,
    wallMs: undefined,
    findings: [
      versionFinding("etcd", status.version, MIN_VERSION),
      role(status),
      ...(alarms.length > 0 ? alarms.map(alarm) : size(status, quotaBytes)),
    ],
  };
}

function role({ leader, header }: EtcdStatus): Finding {
  if (leader === "0") {
    const text = "its cluster has no leader, so it cannot grant locks";
    return problem("role", text, "restore a majority of its members");
  }
  return good("role", leader === header.member_id ? "leader of its cluster" : "its cluster has a leader");
}

/** By default, etcd keeps every version of every key, so even a few locks fill it in the end. */
function size({ dbSize }: EtcdStatus, quotaBytes: number | undefined): readonly Finding[] {
  const [bytes, limitBytes] = [Number(dbSize), quotaBytes ?? DEFAULT_QUOTA_BYTES];
  if (bytes < NEARLY_FULL * limitBytes) return quotaBytes === undefined ? [UNKNOWN_QUOTA] : [];

  const text = `its database has grown to ${Math.round(bytes / MIB)} MiB, and it will grant no locks once it reaches its quota`;
  const limit = `${Math.round(limitBytes / MIB)} MiB`;
  const remedy = `raise --quota-backend-bytes, or turn on compaction with --auto-compaction-retention=1h and run \`etcdctl defrag\` after it has compacted (${COMPACTION_PRICE})`;
  // A guess must not fail the check, or a server with a larger quota would page its operator forever.
  return quotaBytes === undefined
    ? [unread("storage", `${text} (${limit} by default; its /metrics could not be read)`, remedy)]
    : [problem("storage", `${text} of ${limit}`, remedy)];
}

function alarm({ alarm: kind, memberID }: EtcdAlarm): Finding {
  const text = `alarm ${kind.toUpperCase()} of member ${BigInt(memberID).toString(16)}`;
  if (kind.toUpperCase() !== "NOSPACE") {
    return problem("storage", `${text}: its data is corrupt`, "replace that member");
  }
  const full = `${text}: its storage quota is exceeded, so no lock can be granted or extended`;
  return { ...problem("storage", full, ALARM_OFF), rejectsWrites: true };
}
