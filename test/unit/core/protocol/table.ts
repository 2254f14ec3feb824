/**
 * A harness for stepping through a run manually. The clocks of its memory backends advance only on request,
 * and so do its attempts. Requests and replies are real; the test controls only their order.
 */
import { raise } from "../../../../src/testing/conformance/stage.js";
import { openSession } from "../../../../src/core/store/session.js";
import { memory, type MemoryBackend } from "../../../../src/backends/memory.js";
import type {
  AcquireReply,
  BackendSession,
  Deployment,
  ExtendReply,
} from "../../../../src/core/store/backend.js";
import { extensionVerdict, type ExtendVote } from "../../../../src/core/protocol/extension.js";
import {
  countRaise,
  countVote,
  raiseSent,
  startTally,
  verdict,
  type Tally,
  type Verdict,
} from "../../../../src/core/protocol/tally.js";
import { maxAttemptMs } from "../../../../src/core/protocol/deadlines.js";
import { after, instant, type Instant } from "../../../../src/core/protocol/time.js";
import { quarantineMs, validityMs } from "../../../../src/core/protocol/validity.js";
import { withoutSpares } from "../../../../src/core/protocol/quorum.js";

export interface TableOptions {
  readonly n?: number;
  readonly quorum?: number;
  readonly restartGuard?: Deployment["restartGuard"];
  readonly clockSkewMs?: number;
  /** A rule to disable. */
  readonly without?: "age of a win" | "age from the start" | "wait before locks are restored";
}

const MAX_VALIDITY_MS = 1_000;
const BOUNDS = { driftPpm: 0, earlyByMs: 0, grainMs: 0, maxValidityMs: MAX_VALIDITY_MS };

/** One attempt, and the lease that it may become. */
export interface Player {
  readonly owner: string;
  tally(): Tally;
  /** Sends the acquire to that backend, and casts what it answers. */
  acquire(backend: number): Promise<AcquireReply["kind"]>;
  /** Sends the raise that is due there, with the fence of its first grant. */
  raise(backend: number): Promise<string>;
  release(backend: number): Promise<string>;
  verdict(): Verdict;
  /** Whether a lease that was won is still valid. */
  isValid(): boolean;
  /** Begins an extension round. */
  beginExtension(): void;
  /** Sends an extend to that backend and casts what it answers. */
  extend(backend: number, mayHeal: boolean): Promise<ExtendReply["kind"]>;
  extension(): ReturnType<typeof extensionVerdict>;
}

export interface Table {
  readonly deployment: Deployment;
  now(): Instant;
  /** Moves all clocks on. */
  pass(ms: number): void;
  /** An attempt that begins now, whose wall clock is off by so much. */
  attempt(owner: string, wallOffsetMs?: number): Player;
  /** "lock of X was gone: released/expired" */
  gone(backend: number): Promise<void>;
  /** Whose lock it has. */
  ownerAt(backend: number): Promise<string | undefined>;
  /** The process behind it restarts with nothing. */
  restart(backend: number): void;
  session(backend: number): BackendSession;
  /** The owner and the counter of every backend, such as "A 2". */
  show(): Promise<readonly string[]>;
}

/** Backends number 1 to n. */
export function layTable(options: TableOptions = {}): Table {
  const { n = 3, quorum = 2, restartGuard = "off", clockSkewMs, without } = options;
  let nowMs = 0;
  // Without skew the wall clocks stand at 0: every proposal is clamped to it, and backends count 1, 2, 3.
  const wallMicros = (): bigint =>
    clockSkewMs === undefined ? 0n : BigInt(Math.round(nowMs * 1_000)) + 10n ** 12n;
  const deployment: Deployment = {
    backends: n,
    quorum,
    maxValidityMs: MAX_VALIDITY_MS,
    clockSkewMs: clockSkewMs ?? 0,
    quarantineMs: quarantineMs({
      maxValidityMs: MAX_VALIDITY_MS,
      clockSkewMs: clockSkewMs ?? 0,
      driftPpm: 0,
      lateByMs: 0,
    }),
    tokenRetentionMs: 10 ** 9,
    restartGuard,
  };
  const backends: MemoryBackend[] = Array.from({ length: n }, () =>
    memory({ clock: { nowMs: () => nowMs, wallMicros } }),
  );
  const sessions = backends.map((backend) => openSession(backend, deployment));
  const extending =
    without === "wait before locks are restored"
      ? backends.map((backend) => openSession(withOldQuarantines(backend), deployment))
      : sessions;

  function session(backend: number): BackendSession {
    const found = sessions[backend - 1];
    if (found === undefined) throw new RangeError(`there is no backend ${backend}`);
    return found;
  }

  function attempt(owner: string, wallOffsetMs = 0): Player {
    const startedAt = instant(nowMs);
    const proposal = wallMicros() + BigInt(wallOffsetMs) * 1_000n;
    const key = "k";
    const ttlMs = MAX_VALIDITY_MS;
    let validUntil = after(startedAt, validityMs(ttlMs, BOUNDS));
    const winBefore = (from: Instant): Instant =>
      without === "age of a win"
        ? validUntil
        : instant(Math.min(validUntil, after(from, maxAttemptMs(MAX_VALIDITY_MS))));
    let tally = startTally(withoutSpares(n, quorum), winBefore(startedAt));
    let extensionVotes: (ExtendVote | undefined)[] = [];
    const fences = new Map<number, bigint>();

    return {
      owner,
      tally: () => tally,
      async acquire(backend) {
        const reply = await session(backend).acquire({ key, owner, ttlMs, proposal });
        if (reply.kind === "granted" && !fences.has(backend)) fences.set(backend, reply.fence);
        if (reply.kind === "granted" && without === "age from the start") {
          tally = { ...tally, winBefore: winBefore(instant(nowMs)) };
        }
        tally = countVote(tally, backend - 1, reply);
        return reply.kind;
      },
      async raise(backend) {
        tally = raiseSent(tally, backend - 1);
        const request = { key, owner, fence: fences.get(backend) ?? 0n, token: tally.token ?? 0n };
        const reply = await raise(session(backend), request);
        tally = countRaise(tally, backend - 1, reply);
        return reply;
      },
      release: (backend) => session(backend).release(key, owner),
      verdict: () => verdict(tally, instant(nowMs)),
      isValid: () => nowMs < validUntil,
      beginExtension() {
        extensionVotes = backends.map(() => undefined);
      },
      async extend(backend, mayHeal) {
        const { kind } = await (extending[backend - 1] ?? session(backend)).extend({
          key,
          owner,
          ttlMs,
          token: tally.token ?? 0n,
          mayHeal,
        });
        extensionVotes[backend - 1] ??= kind;
        return kind;
      },
      extension() {
        const ends = { validUntil, confirmBefore: validUntil };
        const outcome = extensionVerdict(
          { rule: withoutSpares(n, quorum), size: n, ...ends, votes: extensionVotes },
          instant(nowMs),
        );
        if (outcome === "extended") validUntil = after(instant(nowMs), validityMs(ttlMs, BOUNDS));
        return outcome;
      },
    };
  }

  return {
    deployment,
    now: () => instant(nowMs),
    pass(ms) {
      nowMs += ms;
    },
    attempt,
    async gone(backend) {
      await session(backend).forceRelease("k");
    },
    ownerAt: async (backend) => (await session(backend).inspect("k")).lock?.owner,
    restart: (backend) => backends[backend - 1]?.restart("lost"),
    session,
    show: () =>
      Promise.all(
        sessions.map(async (each) => {
          const { lock, counter } = await each.inspect("k");
          return `${lock?.owner ?? "-"} ${counter}`;
        }),
      ),
  };
}

/** Overstates the length of every quarantine, so that it appears to have started long ago. */
function withOldQuarantines(backend: MemoryBackend): MemoryBackend {
  const open: MemoryBackend["open"] = (deployment) => {
    const store = backend.open(deployment);
    return {
      ...store,
      async read(...args) {
        const { metadata, ...seen } = await store.read(...args);
        const longer = `length=${deployment.quarantineMs + MAX_VALIDITY_MS}`;
        return {
          ...seen,
          metadata: metadata && { ...metadata, value: metadata.value.replace(/length=\d+/, longer) },
        };
      },
    };
  };
  return { ...backend, open };
}
