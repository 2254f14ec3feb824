/** The health check for etcd. */
import type { HealthCheck, Finding } from "../../store/backend.js";
import { ALARM_OFF } from "../../errors/errors.js";
import { COMPACTION_PRICE } from "../../errors/remedies.js";
import { good, problem, versionFinding, warning } from "../shared/findings.js";
import type { EtcdAlarm, EtcdStatus } from "./client.js";
import type { EtcdConnection } from "./connection.js";

const MIN_VERSION = "3.4";
const GIB = 2 ** 30;
/** The status that etcd3 returns doesn't include the actual quota. */
const DEFAULT_QUOTA_BYTES = 2 * GIB;
const WARN_FROM_BYTES = DEFAULT_QUOTA_BYTES / 2;

export async function checkHealth(connection: EtcdConnection): Promise<HealthCheck> {
  const [status, { alarms = [] }] = await Promise.all([
    connection.call(({ maintenance }) => maintenance.status()),
    connection.call(({ maintenance }) => maintenance.alarm({ action: "Get" })),
  ]);
  return {
    server: `etcd ${status.version}`,
    wallMs: undefined,
    findings: [
      versionFinding("etcd", status.version, MIN_VERSION),
      role(status),
      ...alarms.map(alarm),
      ...size(status),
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

/** By default, etcd keeps every version of every key, so even a few jobs fill it in the end. */
function size({ dbSize }: EtcdStatus): readonly Finding[] {
  const bytes = Number(dbSize);
  if (bytes < WARN_FROM_BYTES) return [];

  const text = `its database has grown to ${(bytes / GIB).toFixed(1)} GiB, and it will grant no locks once it reaches its quota (${DEFAULT_QUOTA_BYTES / GIB} GiB by default)`;
  const remedy = `turn on compaction with --auto-compaction-retention=1h, and run \`etcdctl defrag\` after it has compacted (${COMPACTION_PRICE})`;
  return [warning("storage", text, remedy)];
}

function alarm({ alarm: kind, memberID }: EtcdAlarm): Finding {
  const text = `alarm ${kind.toUpperCase()} of member ${BigInt(memberID).toString(16)}`;
  if (kind.toUpperCase() !== "NOSPACE") {
    return problem("storage", `${text}: its data is corrupt`, "replace that member");
  }
  const full = `${text}: its storage quota is exceeded, so no lock can be granted or extended`;
  return { ...problem("storage", full, ALARM_OFF), rejectsWrites: true };
}
