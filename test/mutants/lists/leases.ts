/** Bugs in a lease that is held: its renewal, its loss, its end, and long or detached locks. */
import { byProperty, bySimulation, byTest, edit, type Bug } from "../bug.js";

const DETACHED_LOCK = "src/core/locker/lease/detached-lock";
const HELD_LEASE = "src/core/locker/lease/held-lease";
const LONG_TTL = "src/core/locker/lease/long-ttl";
const RENEWER = "src/core/locker/lease/renewer";
const QUORUM_LOCKER = "src/core/api/quorum-locker";

const HELD_LEASE_TEST = "test/unit/core/locker/lease/held-lease.test.ts";
const SAFE_DEFAULTS_TEST = "test/unit/core/api/safe-defaults.test.ts";
const DETACHED_LOCK_TEST = "test/unit/core/locker/lease/detached-lock.test.ts";
const LEASES_PROPERTIES = "test/simulation/properties/leases.test.ts";

const NO_EXPIRED_VERDICT = edit(
  "src/core/protocol/extension",
  'if (now >= extension.validUntil)\n        return "expired";',
  "",
);

const WATCH_ASLEEP = edit(
  "src/core/locker/lease/renewal",
  'return lease.lose("expired");',
  "return this.#renewer.remove(lease);",
);

export const LEASE_BUGS: readonly Bug[] = [
  {
    name: "a lock is detached from a bare quorum",
    edits: [
      edit(
        DETACHED_LOCK,
        "await confirmEverywhere(lease, () => lease.extendOnce(restOfTtl))",
        '{ kind: "extended" }',
      ),
    ],
    caughtBy: bySimulation("detached-data-loss", ["duration"], { worlds: 300 }),
  },
  {
    name: "a detached lease can still release its lock",
    edits: [edit(HELD_LEASE, 'this.#releasing ??= Promise.resolve("not-owner");', "")],
    caughtBy: bySimulation("detached-double-release", ["duration"], { worlds: 300 }),
  },
  {
    name: "a detached lock is released without an owner check",
    edits: [
      edit(
        DETACHED_LOCK,
        "const lock = new ReplicatedLock(",
        "for (const each of context.endpoints) each.send({ kind: 'write', send: (session) => session.forceRelease(detached.key), onAnswer() {} });\nconst lock = new ReplicatedLock(",
      ),
    ],
    caughtBy: bySimulation("detached-double-release", ["exclusion"], { worlds: 300 }),
  },
  {
    name: "a long lock is not confirmed",
    edits: [edit(LONG_TTL, "isCovered ? undefined : (now) => this.#leftMs(now)", "undefined")],
    caughtBy: bySimulation("long-locks-full-ttl", ["duration"], { worlds: 100 }),
  },
  {
    name: "a confirmation asks for the whole TTL",
    edits: [edit(LONG_TTL, "(now) => this.#leftMs(now)", "() => ttlMs")],
    caughtBy: bySimulation("long-locks-full-ttl", ["duration"], { worlds: 100 }),
  },
  {
    name: "heal after expiry",
    edits: [
      NO_EXPIRED_VERDICT,
      WATCH_ASLEEP,
      edit(HELD_LEASE, "if (this.life.remainingMs(now) === 0)", "if (false)"),
    ],
    caughtBy: bySimulation("long-delays", ["resurrection", "exclusion"], { worlds: 300 }),
  },
  {
    name: "an extension counts after the lease has expired",
    edits: [NO_EXPIRED_VERDICT, WATCH_ASLEEP],
    caughtBy: bySimulation("long-delays", ["resurrection"]),
  },
  {
    name: "a loss is noticed by requests only",
    edits: [WATCH_ASLEEP],
    caughtBy: bySimulation("client-clock-jumps", ["loss signal"], { worlds: 50, isAlone: true }),
  },
  {
    name: "renewal continues after its lease has ended",
    edits: [
      edit(
        RENEWER,
        "this.leases.delete(lease);",
        'Object.defineProperty(lease, "dueAt", { value: Infinity });',
      ),
      edit(RENEWER, "this.leases.clear();", "return;"),
    ],
    caughtBy: bySimulation("client-clock-jumps", ["leaks"], { worlds: 50 }),
  },
  {
    name: "the third of three overlapping extensions doesn't wait for the second",
    edits: [edit(HELD_LEASE, "if (this.#extending === extension)", "")],
    caughtBy: byTest(HELD_LEASE_TEST, "one round at a time"),
  },
  {
    name: "three overlapping extensions all wait for the first",
    edits: [edit(HELD_LEASE, "this.#extending = extension;", "this.#extending ??= extension;")],
    caughtBy: byTest(HELD_LEASE_TEST, "one round at a time"),
  },
  {
    name: "a callback's lock is released while the promises that it has returned are running",
    edits: [
      edit(
        "src/core/locker/lease/callback-scope",
        "if (work !== undefined) await work.finish(",
        "if (false) await work.finish(",
      ),
    ],
    caughtBy: byTest(SAFE_DEFAULTS_TEST, "keeps its lock until the promises in an array have settled"),
  },
  {
    name: "close stops renewing under a running callback",
    edits: [
      edit(
        "src/core/locker/lease/held-leases",
        'if (!this.#kept.has(lease)) lease.lose("closed");',
        'lease.lose("closed");',
      ),
    ],
    caughtBy: byTest(SAFE_DEFAULTS_TEST, "is told to stop by close"),
  },
  {
    name: "close doesn't wait for the calls that it has ended",
    edits: [edit(QUORUM_LOCKER, "if (isCallUnfinished) await orTimeout(", "if (false) await orTimeout(")],
    caughtBy: byTest(SAFE_DEFAULTS_TEST, "that obeys its signal"),
  },
  {
    name: "close takes a call whose hold is being written for finished",
    edits: [edit(QUORUM_LOCKER, "|| this.#context.heldLeases.areUsedByCalls", "")],
    caughtBy: byTest("test/unit/core/recipes/min-hold/min-hold.test.ts", "close gives back a hold"),
  },
  {
    name: "a long lock is detached although too few durable backends have it",
    edits: [edit(DETACHED_LOCK, "durable.length - missing.length >=", "durable.length >=")],
    caughtBy: byTest(DETACHED_LOCK_TEST, "survives a restart of every server"),
  },
  {
    name: "a long lock is detached from volatile backends",
    edits: [edit(DETACHED_LOCK, "return capabilities.durable ||", "return true ||")],
    caughtBy: byTest(DETACHED_LOCK_TEST, "survives a restart of every server"),
  },
  {
    name: "an extension shares the outcome of the one in flight",
    edits: [edit(HELD_LEASE, "this.#extending?.then(run) ?? run()", "this.#extending ?? run()")],
    caughtBy: byProperty("a lease never outlasts its locks", LEASES_PROPERTIES),
  },
  {
    name: "a failed extension moves the expiry",
    edits: [
      edit(
        HELD_LEASE,
        'case "over":',
        'case "over": this.#moveExpiry({ ...outcome, validUntil: outcome.sentAt + 0.9 * ttlMs }, ttlMs);',
      ),
    ],
    caughtBy: byProperty("a lease never outlasts its locks", LEASES_PROPERTIES),
  },
  {
    name: "a release leaves the lease valid while an extension is in flight",
    edits: [
      edit(
        HELD_LEASE,
        'if (this.life.state === "held") this.#end("released");',
        'if (this.life.state === "held" && extending === undefined) this.#end("released");',
      ),
    ],
    caughtBy: byProperty("a lease never outlasts its locks", LEASES_PROPERTIES),
  },
  {
    name: "the signal of a lost lease doesn't abort",
    edits: [
      edit(
        HELD_LEASE,
        "for (const controller of this.#controllers ?? []) controller.abort(this.#lossError(reason));",
        "",
      ),
    ],
    caughtBy: byProperty("a holder is told of its loss", "test/simulation/properties/locks.test.ts"),
  },
];
