/** Bugs in how a quorum grants, extends and releases a lock, and in the token that comes with it. */
import { byProperty, bySimulation, bySpecification, byTest, edit, type Bug } from "../bug.js";

const REPLICATED_LOCK = "src/core/locker/vote/replicated-lock";
const MEMORY = "src/backends/memory";
const SESSION = "src/core/session/session";
const VALIDITY = "src/core/protocol/validity";
const ATTEMPT = "src/core/locker/vote/attempt";
const LOCK_RECORD = "src/core/protocol/lock-record";
const QUORUM = "src/core/protocol/quorum";
const TALLY = "src/core/protocol/tally";
const EXTEND = "src/core/locker/vote/extend";
/** The stand-in for `src/core/locker/time/system.ts`, which reads the clocks of a real process. */
const SYSTEM = "test/simulation/process";
const RELEASE = "src/core/locker/vote/release";

const LATE_GRANTS_TEST = "test/unit/core/locker/vote/late-grants.test.ts";
const BETWEEN_AWAITS_TEST = "test/unit/core/locker/vote/between-awaits.test.ts";
const LOCKS_PROPERTIES = "test/simulation/properties/locks.test.ts";
const READS_PROPERTIES = "test/simulation/properties/reads.test.ts";
const LEASES_PROPERTIES = "test/simulation/properties/leases.test.ts";
const EACH_REQUEST_PROPERTIES = "test/simulation/properties/each-request.slow.test.ts";

const NO_SECOND_RELEASE = edit(
  REPLICATED_LOCK,
  'else if (this.#stage === "released") this.#releaseAgain(endpoint, copy);',
  "",
);

/** For a bug that marks some copies as hidden. */
const HIDDEN_COPIES_STAY = edit(
  REPLICATED_LOCK,
  "copy.writes === 0) continue;",
  "copy.writes === 0 || copy.isHidden) continue;",
);

/** Otherwise the locker would notice some bugs itself, and give up the lease. */
export const NO_INVARIANTS = edit(
  "src/core/protocol/assert",
  "if (overlap(quorum, size) < 1)",
  "return undefined;\n    if (overlap(quorum, size) < 1)",
);

/** As a backend without a clock would do. */
const NO_CLAMP = [
  edit(MEMORY, "clampProposal(asked.proposal, clock.wallMicros(), skew)", "asked.proposal"),
  edit(
    SESSION,
    "clampToClock(request.proposal, seen.wall, skewMicros(deployment.clockSkewMs))",
    "request.proposal",
  ),
];

/** As on a store whose versions repeat, so that the remembered one fits whatever record is there. */
const REMEMBERED_VERSION_ALWAYS_FITS = edit(
  SESSION,
  "lockWrite(key, step.next, seen)",
  "lockWrite(key, step.next, isGuess ? await this.#batched.read(key, READ_ONLY) : seen)",
);

export const PROTOCOL_BUGS: readonly Bug[] = [
  {
    name: "no drift term",
    edits: [
      edit(
        VALIDITY,
        "((trustedTtlMs(ttlMs, bounds) - bounds.earlyByMs) * (1 - rho)) / (1 + rho)",
        "(trustedTtlMs(ttlMs, bounds) - bounds.earlyByMs)",
      ),
    ],
    caughtBy: bySimulation("clocks-at-bounds", ["exclusion"]),
  },
  {
    name: "validity ignores how early a lock may expire",
    edits: [
      edit(
        VALIDITY,
        "((trustedTtlMs(ttlMs, bounds) - bounds.earlyByMs) * (1 - rho)) / (1 + rho)",
        "(trustedTtlMs(ttlMs, bounds) * (1 - rho)) / (1 + rho)",
      ),
    ],
    caughtBy: bySimulation("mixed-stores", ["exclusion"], { worlds: 2_000 }),
  },
  {
    name: "a lease trusts the whole TTL of a long lock",
    edits: [edit(VALIDITY, "return Math.min(ttlMs, maxValidityMs);", "return ttlMs;")],
    caughtBy: bySimulation("long-locks-cut-off", ["exclusion"], { worlds: 100 }),
  },
  {
    name: "an attempt asks for the full TTL",
    edits: [edit(ATTEMPT, "trustedTtlMs(options.ttlMs, clockBounds)", "options.ttlMs")],
    caughtBy: bySimulation("detached-double-release", ["leaks"], { worlds: 300 }),
  },
  {
    name: "the owner of a long lock doesn't state its TTL",
    edits: [edit(LOCK_RECORD, " + longTtlMsOf(lock.owner);", ";")],
    caughtBy: bySimulation("long-locks-full-ttl", ["duration"], { worlds: 100 }),
  },
  {
    name: "an extension exceeds the TTL that the owner states",
    edits: [
      edit(
        "src/core/protocol/owner",
        "return Math.max(longTtlMsOf(owner), maxValidityMs);",
        "return Infinity;",
      ),
    ],
    caughtBy: bySimulation("long-locks-full-ttl", ["duration"], { worlds: 300, isAlone: true }),
  },
  {
    name: "a counter's retention counts from the write",
    edits: [edit(LOCK_RECORD, ", lock?.expiresAt ?? 0);", ");")],
    caughtBy: bySimulation("long-locks-past-retention", ["tokens"], { worlds: 100 }),
  },
  {
    name: "validity counted from the reply",
    edits: [
      edit(
        ATTEMPT,
        "wonAt, validUntil: this.#validUntil,",
        "wonAt, validUntil: after(wonAt, this.#validUntil - this.#round.sentAt),",
      ),
      NO_INVARIANTS,
    ],
    caughtBy: bySimulation("clocks-at-bounds", ["exclusion"]),
  },
  {
    name: "a minority decides",
    edits: [
      edit(QUORUM, "return Math.floor(n / 2) + 1;", "return Math.max(1, Math.floor(n / 2));"),
      NO_INVARIANTS,
    ],
    caughtBy: bySimulation("client-clock-jumps", ["exclusion", "tokens"], { worlds: 100 }),
  },
  {
    name: "no raise",
    edits: [edit(TALLY, "stateAfter(votes[i] as Vote, token)", '"known"')],
    caughtBy: bySimulation("client-clock-jumps", ["tokens"], { worlds: 500 }),
  },
  {
    name: "raise unconditional",
    edits: [
      edit(
        LOCK_RECORD,
        "lock?.owner === owner && (fence ?? lock.fence) === lock.fence",
        "lock !== undefined && (lock.owner === owner || fence !== undefined)",
      ),
    ],
    caughtBy: bySimulation("early-expiry", ["tokens"], { worlds: 2_000 }),
  },
  {
    name: "a raise applies to any grant of its owner",
    edits: [
      edit(
        LOCK_RECORD,
        "lock?.owner === owner && (fence ?? lock.fence) === lock.fence",
        "lock?.owner === owner",
      ),
    ],
    caughtBy: bySimulation("tied-counters", ["tokens"], { worlds: 4_000 }),
  },
  {
    name: "a late grant above the token counts",
    edits: [
      edit(TALLY, 'vote.fence < token ? "behind" : "ahead"', 'vote.fence < token ? "behind" : "known"'),
      NO_INVARIANTS,
    ],
    caughtBy: bySimulation("tied-counters", ["tokens"], { worlds: 500 }),
  },
  {
    name: "a refused raise is tried again with another grant",
    edits: [
      edit(
        ATTEMPT,
        'if (vote === "refused")',
        `const endpoint = this.#context.endpoints[index];
      const count = ({ kind }) => {
        this.#tally = countRaise(this.#tally, index, kind === "extended" ? "raised" : "refused");
        this.#round.wake();
      };
      const raiseAgain = ({ fence }) =>
        endpoint.send({ kind: "extend", send: (session) => session.extend({ ...extension, fence }), onAnswer: count });
      if (vote === "refused" && this.#lock.stage === "live") return endpoint.send({
        kind: "acquire",
        send: (session) => session.acquire(this.#request),
        onAnswer: (reply) => (reply.kind === "granted" ? raiseAgain(reply) : count(reply)),
      });
      if (vote === "refused")`,
      ),
    ],
    caughtBy: bySimulation("tied-counters", ["tokens"]),
  },
  {
    name: "release without owner check",
    edits: [
      edit(
        LOCK_RECORD,
        'if (lock?.owner !== owner)\n        return { answer: "not-owner", next: undefined };\n    // One more than usual',
        'if (lock === undefined) return { answer: "not-owner", next: undefined };\n    // One more than usual',
      ),
    ],
    caughtBy: bySimulation("client-clock-jumps", ["exclusion"], { worlds: 200 }),
  },
  {
    name: "a remembered version fits the record after a forced release",
    edits: [REMEMBERED_VERSION_ALWAYS_FITS],
    caughtBy: bySimulation("late-releases", ["exclusion"], { worlds: 200 }),
  },
  {
    name: "a remembered version is used without a check once the lock has expired",
    edits: [
      edit(
        "src/core/session/held-locks",
        "this.#monotonicMs() < held.liveUntilMs ? held : undefined",
        "held",
      ),
      edit(
        SESSION,
        "lockWrite(key, step.next, seen)",
        `lockWrite(key, step.next, !isGuess ? seen : await this.#batched.read(key, READ_ONLY).then((fresh) =>
          fresh.now.atLeastMs < context.now.atMostMs ? seen : fresh))`,
      ),
    ],
    caughtBy: bySimulation("late-releases", ["exclusion"], { worlds: 200 }),
  },
  {
    name: "a batch that partly conflicts counts as written",
    edits: [edit("src/core/store/counted-batch", "written === versions.length", "written > 0")],
    caughtBy: bySimulation("conflicting-batches", ["exclusion"], { worlds: 200 }),
  },
  {
    name: "a write that its batch has skipped counts as written",
    edits: [
      edit(
        "src/core/batching/lane",
        "skipped.push(each);",
        'each.resolve(results.length > 0 ? "written" : undefined);',
      ),
    ],
    caughtBy: bySimulation("conflicting-batches", ["exclusion"], { worlds: 200 }),
  },
  {
    name: "a batch of writes ignores a data loss since its reads",
    edits: [
      edit(
        "src/core/session/batches",
        "...first.condition, requester",
        "...first.condition, requester, underMetadata: false",
      ),
    ],
    caughtBy: bySimulation("data-loss-in-batches", ["exclusion"], { worlds: 400 }),
  },
  {
    name: "the same owner on retry",
    edits: [
      edit(
        ATTEMPT,
        "const owner = system.newOwner() +",
        "const owner = ((system.owners ??= {})[key] ??= system.newOwner()) +",
      ),
    ],
    caughtBy: bySimulation("client-clock-jumps", ["exclusion", "tokens"], { worlds: 300 }),
  },
  {
    name: "heal of a forced release",
    edits: [edit("src/core/protocol/extension", "return now >= confirmation.expiresBy;", "return true;")],
    caughtBy: bySimulation("forced-releases", ["resurrection"], { worlds: 200, isAlone: true }),
  },
  {
    name: "a write is not conditional on the metadata record",
    edits: [edit(MEMORY, "underMetadata && metadata?.version !== seen.metadata?.version", "false")],
    caughtBy: bySimulation("data-loss-after-read", ["exclusion"]),
  },
  {
    name: "the fast path acts under any metadata record",
    edits: [
      edit(MEMORY, "return metadata?.value === text && isRecordOf(incarnation, text);", "return true;"),
    ],
    caughtBy: bySimulation("data-loss-under-leases", ["exclusion"]),
  },
  {
    name: "heal on a quarantined backend",
    edits: [
      edit(
        LOCK_RECORD,
        "request.quarantined && !(mayRecreate && request.mayRestoreLocks === true)",
        "request.quarantined && !mayRecreate",
      ),
    ],
    caughtBy: bySimulation("data-loss-split-votes", ["exclusion"], { worlds: 5_000 }),
  },
  {
    name: "answers of two extension rounds added up",
    edits: [
      edit(
        EXTEND,
        "if (answer === undefined) return undefined;",
        'if (answer === undefined) return ["extended", "recreated"].find((kind) => kind === before?.[index]?.kind);',
      ),
      edit(EXTEND, "{ answers }: Round", "{ answers, before }: Round"),
      edit(
        EXTEND,
        "for (const endpoint of endpoints) round.ask(endpoint);",
        "round.before = request.lock.answers; request.lock.answers = round.answers; for (const endpoint of endpoints) round.ask(endpoint);",
      ),
    ],
    caughtBy: bySimulation("partitioned-holders", ["exclusion", "resurrection"], { worlds: 500 }),
  },
  {
    name: "a late copy gets no release",
    edits: [
      edit(
        EXTEND,
        "round.ask(each);",
        "{ round.ask(each); Object.assign(extension.lock.copies[each.index] ?? {}, { isHidden: true }); }",
      ),
      HIDDEN_COPIES_STAY,
    ],
    caughtBy: bySimulation("copy-during-release", ["leaks"], { worlds: 200 }),
  },
  {
    name: "a quarantine without the two skews",
    edits: [edit(VALIDITY, " + 2 * bounds.clockSkewMs", "")],
    caughtBy: bySimulation("data-loss-clock-skew", ["tokens"], { worlds: 2_000 }),
  },
  {
    name: "the wall clock as the clock of leases",
    edits: [
      edit(
        SYSTEM,
        "const now = instant(zero + (awakeMs() - startedAtMs) * ratio + seenSleepMs);",
        "const now = probe(atMs());",
      ),
      edit(
        SYSTEM,
        "return instant(zero + (trueMs - startedAtMs - unseenMs(trueMs)) * ratio);",
        "return instant(trueMs + jumps.reduce((sum, jump) => (jump.atMs <= trueMs ? sum + jump.ms : sum), clocks.wallOffsetMs));",
      ),
      edit(SYSTEM, "wallOffsetMs += ms;", "wallOffsetMs += ms; jumps.push({ atMs: kernel.nowMs, ms });"),
      edit(SYSTEM, "const owners:", "const jumps = []; const owners:"),
    ],
    caughtBy: bySimulation("client-clock-jumps", ["exclusion", "loss signal"], { worlds: 200 }),
  },
  {
    name: "a suspend is not noticed",
    edits: [
      edit(
        SYSTEM,
        "return instant(zero + (trueMs - startedAtMs - unseenMs(trueMs)) * ratio);",
        "const slept = naps.reduce((sum, nap) => sum + Math.min(Math.max(trueMs - nap.fromMs, 0), nap.ms), 0);\n" +
          "        return instant(zero + (trueMs - startedAtMs - slept) * ratio);",
      ),
      edit(SYSTEM, "seenSleepMs = (atMs() - awakeMs() - unseenMs(atMs())) * ratio;", ""),
      edit(SYSTEM, "sleptMs += ms;", "sleptMs += ms; naps.push({ fromMs, ms });"),
      edit(SYSTEM, "const owners:", "const naps = []; const owners:"),
    ],
    caughtBy: bySimulation("client-clock-jumps", ["exclusion"], { worlds: 300 }),
  },
  {
    name: "the token of one backend",
    edits: [
      NO_INVARIANTS,
      edit(TALLY, "token = higherFence(token, vote.fence);", "token = vote.fence;"),
      edit(TALLY, "stateAfter(votes[i] as Vote, token)", '(votes[i].fence === token ? "known" : "behind")'),
    ],
    caughtBy: bySimulation("client-clock-jumps", ["tokens"], { worlds: 500 }),
  },
  {
    name: "a straggler is not released",
    edits: [
      edit(REPLICATED_LOCK, "copy.writes === 0) continue;", "copy.confirmation === undefined) continue;"),
      NO_SECOND_RELEASE,
    ],
    caughtBy: bySimulation("releases-under-faults", ["leaks"], { worlds: 100, isAlone: true }),
  },
  {
    name: "a grant that arrives after its release leaks",
    edits: [NO_SECOND_RELEASE],
    caughtBy: bySimulation("reordered-releases", ["leaks"], { worlds: 100 }),
  },
  {
    name: "a write without effect hides the lock of another write",
    edits: [edit(REPLICATED_LOCK, "copy.writes--;", "copy.writes = 0;")],
    caughtBy: bySimulation("releases-under-faults", ["leaks"], { worlds: 3_000 }),
  },
  {
    name: "proposals reused on retry, at backends without a clock of their own",
    edits: [
      edit(
        ATTEMPT,
        "proposal: system.propose(),",
        "proposal: ((system.proposals ??= {})[key] ??= system.propose()),",
      ),
      ...NO_CLAMP,
    ],
    caughtBy: bySimulation("data-loss-token-order", ["tokens"], { worlds: 500 }),
  },
  {
    name: "no proposals",
    edits: [edit(ATTEMPT, "proposal: system.propose(),", "proposal: 0n,"), ...NO_CLAMP],
    caughtBy: bySimulation("data-loss-token-order", ["tokens"], { worlds: 500 }),
  },
  {
    name: "proposals are not clamped",
    edits: NO_CLAMP,
    caughtBy: bySimulation("data-loss-clock-jumps", ["tokens"], { worlds: 500, isAlone: true }),
  },
  {
    name: "the metadata of a failover and back is missing in the metadata record",
    edits: [
      edit(
        MEMORY,
        "incarnation = newIncarnation();\n            restartedAtMs",
        'if (data === "lost") incarnation = newIncarnation();\n            restartedAtMs',
      ),
    ],
    caughtBy: bySimulation("failover", ["exclusion"], { worlds: 200 }),
  },
  {
    name: "an expiry shrinks",
    edits: [edit(LOCK_RECORD, "request.ttlMs > 0 && expiresAt > lock.expiresAt", "request.ttlMs > 0")],
    caughtBy: bySimulation("partitioned-holders", ["exclusion"], { worlds: 500 }),
  },
  {
    name: "a waiter leaves its listener on the caller's signal",
    edits: [
      edit("src/core/locker/time/interruption", 'signal.removeEventListener("abort", interrupt);', ";"),
    ],
    caughtBy: bySimulation("client-clock-jumps", ["leaks"], { worlds: 50 }),
  },
  {
    name: "one refusal makes a key count as held, without a quorum of replies",
    edits: [edit(TALLY, 'states.includes("held") && hasQuorum(tally, hasVoted)', 'states.includes("held")')],
    caughtBy: bySimulation("ordinary-faults", ["refusals"], { isAlone: true }),
  },
  {
    name: "a request that is resent over a new connection is released only once",
    edits: [
      edit(REPLICATED_LOCK, 'return this.#stage === "live";', "return true;"),
      edit(REPLICATED_LOCK, "this.#releaseLater(endpoint);", ";"),
      edit(
        REPLICATED_LOCK,
        'copy.writes === 1 && copy.release === "released"',
        'copy.release === "released"',
      ),
      edit(REPLICATED_LOCK, 'copy.writes === 1 && copy.release === "sent"', 'copy.release === "sent"'),
    ],
    caughtBy: bySimulation("copy-during-release", ["leaks"]),
  },
  {
    name: "backends that were asked later get no release",
    edits: [
      edit(
        ATTEMPT,
        "this.#ask(each, now);",
        "{ this.#ask(each, now); Object.assign(this.#lock.copies[each.index] ?? {}, { isHidden: true }); }",
      ),
      HIDDEN_COPIES_STAY,
    ],
    caughtBy: bySimulation("copy-during-release", ["leaks"], { worlds: 100 }),
  },
  {
    name: "deferred backends that an extension locked get no release",
    edits: [
      edit(REPLICATED_LOCK, "copy.writes++;", 'copy.writes++; copy.isHidden ??= plan.kind === "extend";'),
      HIDDEN_COPIES_STAY,
    ],
    caughtBy: bySimulation("copy-during-release", ["leaks"], { worlds: 100 }),
  },
  {
    name: "a lock lasts for as long as the clock of its backend was ahead",
    edits: [edit(LOCK_RECORD, "context.maxLockMs ?? Infinity", "Infinity")],
    caughtBy: bySimulation("server-clocks-set-back", ["liveness"], { worlds: 200 }),
  },
  {
    name: "without the rule that an acquire that was never answered is released again later",
    edits: [edit(REPLICATED_LOCK, "this.#releaseLater(endpoint);", ";")],
    caughtBy: byTest(
      LATE_GRANTS_TEST,
      "is released if a resent acquire has won, and its lease is already over",
    ),
  },
  {
    name: "without the rule that a later release leaves a lease alone",
    edits: [edit(REPLICATED_LOCK, 'this.#stage === "released" &&', "")],
    caughtBy: byTest(LATE_GRANTS_TEST, "keeps its lock while the lease is held"),
  },
  {
    name: "without the rule that a later release leaves a lost lease alone",
    edits: [edit(REPLICATED_LOCK, 'this.#stage === "released" &&', 'this.#stage !== "live" &&')],
    caughtBy: byTest(LATE_GRANTS_TEST, "keeps the long lock of a lease that was lost but not released"),
  },
  {
    name: "without the rule that a late grant leaves a lost lease alone",
    edits: [
      edit(REPLICATED_LOCK, 'else if (this.#stage === "released")', 'else if (this.#stage !== "live")'),
    ],
    caughtBy: byTest(LATE_GRANTS_TEST, "to a lease that was lost but not released keeps its lock"),
  },
  {
    name: "without the rule that a late grant leaves an abandoned lease alone",
    edits: [
      edit(REPLICATED_LOCK, 'else if (this.#stage === "released")', 'else if (this.#stage !== "live")'),
    ],
    caughtBy: byTest(LATE_GRANTS_TEST, "to an abandoned lease keeps its lock"),
  },
  {
    name: "without the rule that a late extension leaves a lost lease alone",
    edits: [
      edit(REPLICATED_LOCK, 'else if (this.#stage === "released")', 'else if (this.#stage !== "live")'),
    ],
    caughtBy: byTest(
      LATE_GRANTS_TEST,
      "that recreated the long lock of a lost lease keeps it until the lease is released",
    ),
  },
  {
    name: "a forced release deletes the lock of any owner",
    edits: [edit(LOCK_RECORD, "isTarget?.(lock.owner) === false", "false")],
    caughtBy: byTest("test/unit/core/admin/force-release.test.ts", "between its read and its write"),
  },
  {
    name: "a release counts the confirmation of a quarantined server",
    edits: [edit(RELEASE, "&& server.quarantine === undefined", "")],
    caughtBy: byTest("test/unit/core/locker/lease/held-lease.test.ts", "would need a quarantined backend"),
  },
  {
    name: "an attempt doesn't notice a suspend after its last vote",
    edits: [edit(ATTEMPT, "system.nowIncludingSuspend()", "system.now()")],
    caughtBy: byTest(BETWEEN_AWAITS_TEST, "is lost if the host is suspended"),
  },
  {
    name: "an extension doesn't notice a suspend after its last vote",
    edits: [edit(EXTEND, "system.nowIncludingSuspend()", "system.now()")],
    caughtBy: byTest(BETWEEN_AWAITS_TEST, "doesn't count if the host is suspended"),
  },
  {
    name: "a try with a hold is retried",
    edits: [edit("src/core/options/calls", "resolved.minHoldMs > 0 && options.retry !== undefined", "false")],
    caughtBy: byTest("test/unit/core/api/retry.slow.test.ts", "with a hold refuses retry"),
  },
  {
    name: "shortening without owner check",
    edits: [edit(LOCK_RECORD, "lock === undefined || lock.owner !== owner", "lock === undefined")],
    caughtBy: byTest("test/unit/core/recipes/min-hold/min-hold.test.ts", "doesn't shorten its successor's"),
  },
  {
    name: "a counter that is ahead of the clock isn't kept for longer",
    edits: [edit("src/core/protocol/token", "Math.max(0, Number(counter) / 1000 - wallMs)", "0")],
    caughtBy: byTest("test/unit/core/protocol/lock-record.test.ts", "ahead of the wall clock"),
  },
  {
    name: "a client infers the age of a quarantine from its own settings",
    edits: [
      edit(
        SESSION,
        "mayRestoreLocks(status,",
        "mayRestoreLocks({ ...status, quarantineMs: this.deployment.quarantineMs },",
      ),
    ],
    caughtBy: byTest("test/unit/core/locker/servers/membership.test.ts", "restore a lock any sooner"),
  },
  {
    name: "a lock is copied late although one of its voters is durable",
    edits: [
      edit(
        "src/core/locker/vote/hedging",
        "asked.every((each) => each.isQuarantinedOnRestart)",
        "asked.some((each) => each.isQuarantinedOnRestart)",
      ),
    ],
    caughtBy: byTest("test/unit/core/locker/vote/late-copy.test.ts", "one of its voters is durable"),
  },
  {
    name: "a release counts a server that is down",
    edits: [
      edit(
        RELEASE,
        "await round.until((now) => {",
        `await round.until(() => (round.answers.includes("released") || round.pending === 0 ? DECIDED : limitMs));
      if (round.answers.includes("released")) return "released";
      await round.until((now) => {`,
      ),
    ],
    caughtBy: byProperty(
      "a released key is free for the next caller",
      LOCKS_PROPERTIES,
      "a short lock is released while one server is down",
    ),
  },
  {
    name: "isLocked trusts a server that has lost its data",
    edits: [edit("src/core/locker/query/read-keys", 'each.reply.status.kind !== "in-service"', "false")],
    caughtBy: byProperty(
      "a held lock never shows as free",
      READS_PROPERTIES,
      "a server of a bare majority loses its data",
    ),
  },
  {
    name: "isLocked takes a lock that it only sees on a minority for an orphan",
    edits: [edit("src/core/locker/query/lock-read", 'return kind !== "free";', 'return kind === "held";')],
    caughtBy: byProperty(
      "a held lock never shows as free",
      READS_PROPERTIES,
      "a server of a bare majority crashes",
    ),
  },
  {
    name: "an extension counts from its reply",
    edits: [
      edit(
        EXTEND,
        "const verdict = verdictAt(system.nowIncludingSuspend());",
        `const now = system.nowIncludingSuspend();
const verdict = verdictAt(now);
const moved = extendedUntil(validUntil, { sentAt: now, ttlMs }, context.clockBounds);
if (verdict === "extended") return { kind: verdict, sentAt: now, validUntil: moved, votes, allAnswered: async () => {} };`,
      ),
    ],
    caughtBy: byProperty("a lease never outlasts its locks", LEASES_PROPERTIES),
  },
  {
    name: "a shorter extension shortens the lock",
    edits: [edit(LOCK_RECORD, "request.ttlMs > 0 && expiresAt > lock.expiresAt", "request.ttlMs > 0")],
    caughtBy: byProperty("a lease never outlasts its locks", LEASES_PROPERTIES),
  },
  {
    name: "raiseToken raises another key's counter",
    edits: [
      edit(
        "src/core/admin/repair",
        "session.raiseCounter(key, BigInt(token)",
        "session.raiseCounter(key.toUpperCase(), BigInt(token)",
      ),
    ],
    caughtBy: byProperty("tokens increase", EACH_REQUEST_PROPERTIES, "raiseToken"),
  },
  {
    name: "an attempt needs one vote more than a quorum",
    edits: [edit(QUORUM, "count >= quorum", "count > quorum")],
    caughtBy: byProperty(
      "a majority is enough to make progress",
      EACH_REQUEST_PROPERTIES,
      "acquire and release",
    ),
  },
  {
    name: "a release is only retried for the TTL of the acquire",
    edits: [edit(REPLICATED_LOCK, "Math.max(this.#longestTtlMs, ttlMs)", "this.#longestTtlMs || ttlMs")],
    caughtBy: byProperty("a released lock is soon gone", EACH_REQUEST_PROPERTIES, "extend to a longer TTL"),
  },
  {
    name: "releases are retried after close",
    edits: [edit("src/core/locker/endpoint/retry-queue", "this.#isClosed = true;", "")],
    caughtBy: byProperty("nothing unexpected happens", LOCKS_PROPERTIES),
  },
  {
    name: "a grant above the token counts as behind it",
    edits: [edit(TALLY, 'vote.fence < token ? "behind" : "ahead"', '"behind"')],
    caughtBy: bySpecification("tally"),
  },
];
