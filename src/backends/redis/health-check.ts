/** The health check for Redis and Valkey. */
import type { HealthCheck, Finding } from "../../store/backend.js";
import { DOCS } from "../../errors/errors.js";
import { good, problem, warning } from "../shared/findings.js";
import { jobsKey, keyStart } from "./keys.js";

/** What was read from the server and the client. */
export interface Observed {
  /** The output of INFO, or "" if the user may not run it. */
  readonly info: string;
  readonly serverMs: number;
  readonly prefix: string;
  /** The prefix that the client itself adds to all keys, or "". */
  readonly keyPrefix: string;
  readonly user: string;
  /**
   * One character for each of the {@link aclProbes}: "1" if the user may run it, "0" if not. Empty if the server
   * can't check permissions.
   */
  readonly permissions: string;
  /** The reply to ACL GETUSER. Empty if the user may not run that. */
  readonly rules: readonly (string | undefined)[];
  /** Undefined if the user may not run CONFIG GET. */
  readonly appendfsync: string | undefined;
  /** The backend's `durable` option. */
  readonly durable: boolean;
}

/** Turns the observations into findings. */
export function health(observed: Observed): HealthCheck {
  const { info, serverMs } = observed;
  const field = (name: string): string | undefined => new RegExp(`^${name}:(.*?)\\r?$`, "m").exec(info)?.[1];
  const access = accessFinding(observed);
  if (info === "") return { server: "Redis or Valkey, INFO forbidden", wallMs: serverMs, findings: [access] };

  const valkey = field("valkey_version");
  const server = valkey === undefined ? `Redis ${field("redis_version") ?? "?"}` : `Valkey ${valkey}`;
  const serverId = field("run_id");
  return {
    server,
    wallMs: serverMs,
    ...(serverId && { serverId }),
    findings: [version(server, field), role(field), eviction(field), durability(field, observed), access],
  };
}

type Field = (name: string) => string | undefined;

function version(server: string, field: Field): Finding {
  if (Number.parseInt(field("redis_version") ?? "", 10) >= 7) return good("version", server);
  return problem("version", `${server} is too old`, "upgrade to Redis 7 or Valkey 8");
}

function role(field: Field): Finding {
  if (field("role") !== "slave") return good("role", "primary");
  const of = `${field("master_host") ?? "?"}:${field("master_port") ?? "?"}`;
  const text = `replica of ${of}, which rejects writes and cannot vote`;
  return problem("role", text, "use an independent primary instead; a replica adds nothing to a quorum");
}

function eviction(field: Field): Finding {
  const policy = field("maxmemory_policy");
  if (policy === "noeviction") return good("eviction", "noeviction");
  const text = `maxmemory-policy ${policy ?? "unknown"}`;
  const remedy = "CONFIG SET maxmemory-policy noeviction, and set it in the configuration file too";
  return field("maxmemory") === "0"
    ? warning("eviction", `${text} would evict locks once maxmemory is set`, remedy)
    : problem("eviction", `${text} evicts locks and counters under memory pressure`, remedy);
}

function durability(field: Field, { appendfsync, durable }: Observed): Finding {
  const appendOnly = field("aof_enabled") === "1";
  if (!durable) {
    const though = appendOnly ? ", even though it has an append-only file" : "";
    return good("durability", `volatile: quarantined after every restart${though}`);
  }
  if (!appendOnly) {
    const text = "configured as durable, but has no append-only file: a restart would silently lose locks";
    return problem(
      "durability",
      text,
      "remove the durable option, or set appendonly yes and appendfsync always",
    );
  }
  if (appendfsync === "always") return good("durability", "durable: appendfsync always");
  if (appendfsync === undefined) {
    const text = "configured as durable; appendfsync could not be read (no permission for CONFIG GET)";
    return warning("durability", text, "make sure that appendfsync is set to always");
  }
  const text = `configured as durable, but appendfsync is ${appendfsync}: a crash may lose acknowledged writes`;
  return problem("durability", text, "set appendfsync always, or remove the durable option");
}

type Kind = "needed" | "useful";

const NO_WAKE_UPS = `waiters are not notified when a lock is released, and poll instead (${DOCS}/adapters/redis)`;

const JOB_COMMANDS = "+hget +hset +hscan";
const NO_JOBS = `scheduled jobs need ${JOB_COMMANDS}`;

/** Syntactically valid commands, each with its text for the finding. Words in capitals are placeholders for keys. */
const ACL_PROBES: readonly (readonly [command: string, kind: Kind, words: string])[] = [
  ["evalsha s 0", "needed", "evalsha"],
  ["eval s 0", "needed", "eval"],
  ["info", "needed", "info"],
  ["get LOCK", "needed", "get"],
  ["get COUNTER", "needed", "get"],
  ["get METADATA", "needed", "get"],
  ["set LOCK v", "needed", "set"],
  ["set COUNTER v", "needed", "set"],
  ["set METADATA v", "needed", "set"],
  ["del LOCK", "needed", "del"],
  ["pttl LOCK", "needed", "pttl"],
  ["pexpire LOCK 1", "needed", "pexpire"],
  ["pexpire COUNTER 1", "needed", "pexpire"],
  ["time", "needed", "time"],
  ["hget JOBS j", "useful", NO_JOBS],
  ["hset JOBS j v", "useful", NO_JOBS],
  ["hscan JOBS 0", "useful", NO_JOBS],
  ["scan 0", "useful", "list needs +scan"],
  ["config get appendfsync", "useful", "check needs +config|get to verify durability"],
  ["subscribe CHANNEL", "useful", NO_WAKE_UPS],
  ["publish CHANNEL m", "useful", NO_WAKE_UPS],
  ["zadd QUEUE 1 t", "useful", NO_WAKE_UPS],
  ["zrem QUEUE t", "useful", NO_WAKE_UPS],
  ["zpopmin QUEUE", "useful", NO_WAKE_UPS],
  ["zrange QUEUE 0 0", "useful", NO_WAKE_UPS],
];

/** The commands to check against the user's ACL, each as space-separated words. */
export function aclProbes(of: Pick<Observed, "prefix" | "keyPrefix">): readonly string[] {
  const { prefix, keyPrefix } = of;
  const start = `${keyPrefix}${keyStart(prefix)}quorum-lock-check}`;
  const names: Readonly<Record<string, string>> = {
    LOCK: `${start}:l`,
    COUNTER: `${start}:f`,
    QUEUE: `${start}:w`,
    JOBS: `${keyPrefix}${jobsKey(keyStart(prefix))}`,
    METADATA: `${keyPrefix}${prefix}:meta`,
    CHANNEL: `${prefix}:i:x`,
  };
  return ACL_PROBES.map(([command]) => command.replace(/[A-Z]+/, (name) => names[name] ?? name));
}

/** If the ACL limits the user to a key pattern such as `~team:*`, returns a prefix that fits it. */
function ownPrefix(rules: readonly (string | undefined)[]): string | undefined {
  const [, start] = /(?:^|\s)(?:%RW)?~([\w:-]{1,63}?):?\*(?:\s|$)/.exec(rules.join(" ")) ?? [];
  // Without a trailing colon, the prefix would end up inside the braces, and the keys wouldn't match the pattern.
  return start && `${start}:`;
}

function accessFinding({ prefix, keyPrefix, user, permissions: answers, rules }: Observed): Finding {
  const lacking = (kind: Kind): readonly string[] => {
    const found = ACL_PROBES.filter((probe, i) => probe[1] === kind && answers[i] === "0");
    return [...new Set(found.map(([, , words]) => words))];
  };

  const commands = new Set(ACL_PROBES.flatMap(([, kind, words]) => (kind === "needed" ? [`+${words}`] : [])));
  // ACL SETUSER rejects a key pattern if the user already has `~*`.
  const hasAllKeys = rules.some((rule) => rule?.includes("~*"));
  const keys = hasAllKeys ? "" : `~${keyPrefix}${keyStart(prefix)}* ~${keyPrefix}${prefix}:meta `;
  const remedy = `ACL SETUSER ${user} ${keys}${[...commands].join(" ")} ${JOB_COMMANDS}`;

  if (answers.length !== ACL_PROBES.length) {
    return warning("access", `the server cannot report the permissions of user ${user}`, remedy);
  }

  const denied = lacking("needed");
  if (denied.length > 0) {
    const text = `user ${user} lacks permission for these commands on the lock's keys: ${denied.join(", ")}`;
    const own = ownPrefix(rules);
    if (own === undefined || own === prefix) return problem("access", text, remedy);
    const place = `append ?prefix=${own} to its URL, or set the prefix option to "${own}"`;
    return problem("access", text, place);
  }

  const useful = lacking("useful").map((words) => `; ${words}`);
  return good("access", `permissions OK for user ${user}${useful.join("")}`);
}
