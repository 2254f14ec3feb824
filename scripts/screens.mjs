/**
 * CLI output for the docs. It is rendered by the CLI's own code from made-up server replies, so it stays up
 * to date.
 */
import { reportText } from "../dist/operator/cli/commands/inspect.js";
import { diagnose } from "../dist/operator/diagnosis/diagnose.js";
import { checkReportText } from "../dist/operator/cli/check/report.js";
import { health } from "../dist/backends/redis/health-check.js";
import { resolveOptions } from "../dist/core/options/locker.js";
import { memory } from "../dist/backends/memory.js";

const TOKEN = 1796000000000000;
const fence = (text) => `\`\`\`\n${text}\n\`\`\``;

/** The health report of a Redis with the given eviction policy. */
function redis(policy) {
  const memory = `maxmemory:${policy === "noeviction" ? 0 : 10_485_760}\nmaxmemory_policy:${policy}`;
  const info = `redis_version:7.0.15\nrole:master\naof_enabled:0\n${memory}`;
  return health({ info, serverMs: 0, appendfsync: "no", durable: false, needsInfo: true });
}

function examined(backend, { offsetMs = 1, policy = "noeviction" }) {
  const identity = { serverId: backend, incarnation: backend };
  return {
    backend,
    kind: "redis",
    capabilities: { durable: false },
    status: { kind: "reply", reply: { kind: "in-service", identity } },
    latencyMs: 0.4,
    health: { kind: "reply", reply: redis(policy) },
    clock: { offsetMs, uncertaintyMs: 1 },
    sameServerAs: [],
  };
}

/** `quorum-lock check` on three servers, of which two have a problem. */
export function checkScreen() {
  const { deployment } = resolveOptions({ backends: [memory(), memory(), memory()] });
  const backends = [
    examined("redis:a.example:6379", {}),
    examined("redis:b.example:6379", { policy: "allkeys-lru" }),
    examined("redis:c.example:6379", { offsetMs: -3_004 }),
  ];
  return fence(checkReportText(diagnose(backends, deployment, new Map())));
}

function view(backend, more) {
  return { backend, kind: "free", counter: TOKEN, quarantinedMs: undefined, ...more };
}

const OWNER = { ownerHash: "2ddcd1f0", label: "web-3:4121" };
const ANOTHER = { ownerHash: "97e01c55", label: "web-4:991" };
const HELD_MS = 750_000;

const locked = (role, owner, remainingMs) => ({ kind: "locked", ...owner, fence: TOKEN, remainingMs, role });

function inspectScreen(report) {
  const whole = {
    key: "nightly",
    token: undefined,
    counter: TOKEN,
    quorum: 2,
    ...OWNER,
    waiters: 0,
    permits: [],
    readers: [],
    writers: [],
    ...report,
  };
  return at(TOKEN / 1000 + HELD_MS, () => reportText(whole));
}

/** The output includes ages and the time zone, so fix both. */
function at(nowMs, render) {
  const { now } = Date;
  Date.now = () => nowMs;
  process.env.TZ = "UTC";
  try {
    return render();
  } finally {
    Date.now = now;
  }
}

/** `quorum-lock inspect` of one key in four states. */
export function inspectScreens() {
  const left = 24_600;
  return fence(
    [
      inspectScreen({
        state: "held",
        heldSince: new Date(TOKEN / 1000),
        token: TOKEN,
        remainingMs: left,
        backends: [
          view("a", locked("holder", OWNER, left)),
          view("b", locked("holder", OWNER, left)),
          view("c", locked("orphan", ANOTHER, 8_100)),
        ],
      }),
      inspectScreen({
        state: "orphan",
        remainingMs: left,
        backends: [view("a", locked("orphan", OWNER, left)), view("b", {}), view("c", {})],
      }),
      inspectScreen({
        state: "unknown",
        backends: [
          view("a", locked("possible-holder", OWNER, left)),
          view("b", {}),
          view("c", { quarantinedMs: 21_000 }),
        ],
      }),
      inspectScreen({ state: "free", backends: [view("a", {}), view("b", {}), view("c", {})] }),
    ].join("\n\n"),
  );
}
