/**
 * Random operations on a backend, and the same ones on the memory adapter, which is the model. Every answer
 * and every record must be the same. The rules of the model itself are tested by the conformance list and by
 * `test/unit/core/protocol`.
 *
 * The operations of one turn go to the backend together, as a locker sends them, and to the model one by one.
 * In virtual time locks and quarantines also end. On a real server that moment is not known exactly, so a
 * sequence is over long before, and only the times that are left are compared; see `expiries.ts`.
 *
 * Tokens, counters and TTLs are drawn independently. A locker's are closely related, which hides a store that
 * takes one for another.
 */
import { fc } from "../../../support/fast-check.js";
import type { BackendIdentity, BackendSession, KeyRecord } from "../../../../src/core/store/backend.js";
import { memory } from "../../../../src/backends/memory.js";
import { membershipOf, toStored, type StoredMembership } from "../../../../src/core/protocol/membership.js";
import { longestAttemptMs } from "../../../../src/core/protocol/metadata.js";
import { isLongLock } from "../../../../src/core/protocol/owner.js";
import { higherFence } from "../../../../src/core/protocol/token.js";
import { codeOf, text } from "../../../../src/testing/conformance/check.js";
import { ownerOf, raise } from "../../../../src/testing/conformance/stage.js";
import type { VirtualTime } from "../../../../src/testing/virtual-time.js";
import { ExpiryJudge, type Expiries, type Times } from "./expiries.js";
import type { ConformanceSetup } from "./run-conformance.js";
import { sessionsOf } from "./virtual-context.js";

export interface BesideModel {
  /**
   * Creates an unused backend for each sequence. `time` is the virtual time in which it lives, if it does.
   */
  readonly setUp: () => Setup | Promise<Setup>;
  /** The number of sequences. */
  readonly runs: number;
  /**
   * Once a sequence has been compared, no other begins later than this. For real servers, since some machines
   * are slow.
   */
  readonly withinMs?: number;
  readonly seed?: number;
  /** Reports the first sequence that differs without shortening it, which takes time. */
  readonly endOnFailure?: boolean;
  /** Collects the replies, so that a test can check that something was compared. */
  readonly seen?: Set<string>;
}

type Setup = ConformanceSetup & {
  readonly time?: VirtualTime | undefined;
  readonly expiries?: Expiries | undefined;
};

type Asker = "first" | "second" | "mismatched";

interface Operation {
  readonly op: "acquire" | "extend" | "heal" | "raise" | "release" | "forceRelease" | "raiseCounter";
  readonly key: number;
  readonly owner: number | "holder";
  /** From 0 for the shortest TTL to 1 for the longest that its owner may ask for. */
  readonly ttl: number;
  readonly token: Token;
  /** The grant to which a raise is restricted. */
  readonly fence: Token;
  /** How far the proposal is from the clock, as a share of the clock skew. */
  readonly skew: number;
}

/** Relative to the key's lock, its counter, the clock or zero. */
interface Token {
  readonly from: "fence" | "counter" | "clock" | "zero";
  readonly micros: number;
}

type Step =
  | { readonly turn: readonly Operation[]; readonly by: Asker }
  | { readonly op: "status" | "quarantine"; readonly by: Asker }
  | {
      readonly op: "writeMembership";
      readonly by: Asker;
      readonly isOld: boolean;
      readonly skipsQuarantine: boolean;
    }
  | { readonly waitMs: number }
  | { readonly restart: "lost" | "kept" };

const KEYS = 4;
const MAX_STEPS = 30;
const QUARANTINE_MS = 150;
const RETENTION_MS = 200;
const DAY_MS = 86_400_000;
/** Uses real time. Nothing expires within a sequence, and no lock may be restored during a quarantine. */
const REAL_TTL_MS = 20_000;
/** The last owner takes long locks, which outlast the quarantine and the retention. */
const LONG_OWNER = 2;
const TTLS_MS = {
  virtual: { min: 20, max: 100, long: 400 },
  real: { min: REAL_TTL_MS, max: 50_000, long: DAY_MS },
};

/** No adapter gives up on a connection or a reply sooner than this. */
const MIN_TIMEOUT_MS = 1_000;
const UNANSWERED = /^BACKEND_(NOT_CONNECTED|DISCONNECTED|TIMEOUT|SILENT|BUSY)$/;

const by = fc.constantFrom<Asker>("first", "first", "first", "second", "second", "mismatched");
const nearby = fc.integer({ min: -2, max: 9 });
/** Milliseconds, minutes, hours and more than a month. */
const farAway = fc
  .tuple(fc.constantFrom(30, 100_000, 3_600_000, 7_200_000, 40 * DAY_MS), nearby)
  .map(([ms, times]) => ms * times * 1_000);
const token: fc.Arbitrary<Token> = fc.record({
  from: fc.constantFrom("fence", "counter", "clock", "clock", "zero"),
  micros: fc.oneof(nearby, { weight: 2, arbitrary: farAway }),
});
const operation: fc.Arbitrary<Operation> = fc.record({
  op: fc.constantFrom(
    ...(["acquire", "acquire", "acquire", "extend", "heal", "raise", "release"] as const),
    ...(["acquire", "extend", "heal", "raise", "forceRelease", "raiseCounter"] as const),
  ),
  key: fc.nat(KEYS - 1),
  owner: fc.oneof(fc.nat(LONG_OWNER), fc.constant("holder" as const)),
  ttl: fc.nat(20).map((twentieths) => twentieths / 20),
  token,
  fence: fc.oneof(fc.constant<Token>({ from: "fence", micros: 0 }), token),
  skew: fc.constantFrom(0, 0, 0.001, -0.001, 0.5, -0.5),
});
const turn = fc.record({
  turn: fc.uniqueArray(operation, { selector: ({ key }) => key, minLength: 1, maxLength: KEYS }),
  by,
});
const ofMemory = fc.oneof(
  fc.record({ op: fc.constantFrom("status" as const, "quarantine" as const), by }),
  fc.record({
    op: fc.constant("writeMembership" as const),
    by,
    isOld: fc.boolean(),
    skipsQuarantine: fc.boolean(),
  }),
);
const passing = fc.oneof(
  fc.record({ waitMs: fc.constantFrom(1, 5, 20, 50, 99, 100) }),
  fc.record({ restart: fc.constantFrom("lost" as const, "kept" as const) }),
);

const sequence = fc.array<Step>(
  fc.oneof(
    { weight: 8, arbitrary: turn },
    { weight: 1, arbitrary: ofMemory },
    { weight: 3, arbitrary: passing },
  ),
  { minLength: 1, maxLength: MAX_STEPS, size: "max" },
);

/** Rejects with the shortest sequence that shows a difference, and with the seed that finds it again. */
export async function expectAnswersOfModel(options: BesideModel): Promise<void> {
  const { runs, withinMs = Infinity, seed, seen, endOnFailure = false } = options;
  const startedMs = performance.now();
  let compared = 0;
  const property = fc.asyncProperty(sequence, async (steps) => {
    if (compared > 0 && performance.now() - startedMs > withinMs) return;
    const setup = await options.setUp();
    const running = play(steps, setup, seen);
    try {
      await (setup.drive?.(running) ?? running);
      compared++;
    } finally {
      await setup.close?.();
    }
  });
  // By default the first sequences are short and have small numbers, and a slow server has no time for
  // others.
  const parameters = { numRuns: runs, unbiased: true, endOnFailure, includeErrorInReport: true };
  await fc.assert(property, seed === undefined ? parameters : { ...parameters, seed });
}

/** The backend or the model, with its incarnations in order of appearance. */
interface Side {
  readonly sessions: Readonly<Record<Asker, BackendSession>>;
  readonly incarnations: string[];
}

async function play(steps: readonly Step[], setup: Setup, seen?: Set<string>): Promise<void> {
  const { context, time } = setup;
  const keys = Array.from({ length: KEYS }, () => context.freshKey());
  const { compare, restart, judge, model } = await bothSides(setup, seen);
  // The first session writes the metadata record.
  await compare("first", [(session) => session.status()], "status");
  const membership = toStored(membershipOf(context.deployment));
  const first = { op: "writeMembership", by: "first", isOld: false, skipsQuarantine: true } as const;
  await compare("first", [memoryRequestOf(first, membership)], first);
  await compare("first", [(session) => session.status()], "status");
  const ttlsMs = TTLS_MS[time === undefined ? "real" : "virtual"];
  for (const step of steps) {
    if ("waitMs" in step) {
      if (time !== undefined) await context.waitMs(step.waitMs);
    } else if ("restart" in step) {
      if (time !== undefined) await restart(step.restart);
    } else if ("turn" in step) {
      const numbers = { proposal: context.proposal(), skewMs: context.deployment.clockSkewMs, ttlsMs };
      const requests = new Map<string, Request>();
      for (const each of step.turn) {
        const key = keys[each.key] ?? "";
        const record = await model.inspect(key);
        if (!judge.mayOutlastModel(key, record))
          requests.set(key, requestOf(each, { ...numbers, key, record }));
      }
      await compare(step.by, [...requests.values()], step);
      await compare("first", [...requests.keys()].map(inspectOf), step);
      if (judge.hidesCounterTimes) await judge.checkStored([...requests.keys()], model);
    } else {
      await compare(step.by, [memoryRequestOf(step, membership)], step);
      await compare("first", [(session) => session.status()], step);
    }
  }
  await judge.checkStored(keys, model);
}

/** Opens the same sessions on the backend and on a new model. */
async function bothSides({ context, time, expiries }: Setup, seen?: Set<string>) {
  let made = 0;
  const judge = new ExpiryJudge(context, { isExact: time !== undefined, expiries });
  const clock = time?.backendClock() ?? judge.modelClock;
  const plain = memory({ clock, newIncarnation: () => `model-${++made}` });
  const { durable } = context.capabilities;
  const model = sessionsOf({ ...plain, capabilities: { ...plain.capabilities, durable } }, clock);
  const short = { quarantineMs: QUARANTINE_MS, tokenRetentionMs: RETENTION_MS };
  const agreed = { ...context.deployment, ...(time === undefined ? {} : short) };
  const other = { ...agreed, maxValidityMs: agreed.maxValidityMs + 1 };
  const sideOf = async (open: typeof context.open): Promise<Side> => ({
    sessions: { first: await open(agreed), second: await open(agreed), mismatched: await open(other) },
    incarnations: [],
  });
  const real = await sideOf(context.open);
  const expected = await sideOf((deployment) => model.open({ ...agreed, ...deployment }));
  const startedMs = context.nowMs();

  return {
    judge,
    model: expected.sessions.first,
    async restart(memoryIs: "lost" | "kept"): Promise<void> {
      await context.restart?.[memoryIs]?.();
      model.restart(memoryIs);
    },
    /** Asks the backend all at once, and the model one after the other. */
    async compare(by: Asker, requests: readonly Request[], step: unknown): Promise<void> {
      const [answers, replyMs] = await judge.timed(() =>
        Promise.all(requests.map((each) => answerOf(real, by, each))),
      );
      for (const [i, is] of answers.entries()) {
        const should = await answerOf(expected, by, requests[i] ?? inspectOf(""));
        if (!judge.agree(is, should)) {
          const difference = `${text(step)}: ${text(is)}; the model says ${text(should)}`;
          const sequenceMs = Math.ceil(context.nowMs() - startedMs);
          const healsAfterMs = longestAttemptMs(agreed.maxValidityMs);
          if (time !== undefined || !isDueToDelay(is, should, { replyMs, sequenceMs, healsAfterMs }))
            throw new Error(difference);
          context.onRepeat("the comparison with the model", `after ${sequenceMs} ms, ${difference}`);
          fc.pre(false);
        }
        seen?.add(is.kind);
      }
    },
  };
}

/** Whether a delay that was measured in real time explains why the backend and the model differ. */
function isDueToDelay(
  is: Answer,
  should: Answer,
  { replyMs, sequenceMs, healsAfterMs }: Readonly<Record<"replyMs" | "sequenceMs" | "healsAfterMs", number>>,
): boolean {
  if (UNANSWERED.test(is.kind)) return replyMs >= MIN_TIMEOUT_MS;
  const kinds = [is.kind, should.kind];
  if (kinds.includes("recreated") && kinds.includes("quarantined")) return sequenceMs >= healsAfterMs;
  return sequenceMs >= REAL_TTL_MS;
}

type Request = (session: BackendSession, incarnations: readonly string[]) => Promise<unknown>;

const inspectOf =
  (key: string): Request =>
  async (session) => ({ ...(await session.inspect(key)), key });

interface Numbers {
  readonly key: string;
  /** By the model. */
  readonly record: KeyRecord;
  readonly proposal: bigint;
  readonly skewMs: number;
  readonly ttlsMs: (typeof TTLS_MS)["real"];
}

function requestOf(drawn: Operation, { key, record, proposal: now, skewMs, ttlsMs }: Numbers): Request {
  const { op } = drawn;
  const nameOf = (index: number): string => ownerOf(index) + (index === LONG_OWNER ? `~${ttlsMs.long}` : "");
  const owner = drawn.owner === "holder" ? (record.lock?.owner ?? nameOf(0)) : nameOf(drawn.owner);
  const maxMs = isLongLock(owner) ? ttlsMs.long : ttlsMs.max;
  const ttlMs = Math.round(ttlsMs.min + drawn.ttl * (maxMs - ttlsMs.min));

  const origins = { fence: record.lock?.fence ?? 0n, counter: record.counter, clock: now, zero: 0n };
  const valueOf = ({ from, micros }: Token): bigint => higherFence(1n, origins[from] + BigInt(micros));
  const [token, fence] = [valueOf(drawn.token), valueOf(drawn.fence)];
  const proposal = now + BigInt(Math.round(drawn.skew * skewMs * 1_000));

  switch (op) {
    case "acquire":
      return (session) => session.acquire({ key, owner, ttlMs, proposal });
    case "extend":
    case "heal":
      return (session) => session.extend({ key, owner, ttlMs, token, mayHeal: op === "heal" });
    case "raise":
      return (session) => raise(session, { key, owner, fence, token });
    case "release":
      return (session) => session.release(key, owner);
    case "forceRelease":
      return (session) => session.forceRelease(key);
    case "raiseCounter":
      return (session) => session.raiseCounter(key, token);
  }
}

function memoryRequestOf(
  step: Exclude<Step, { turn: unknown } | { waitMs: unknown } | { restart: unknown }>,
  membership: StoredMembership,
): Request {
  if ("isOld" in step) {
    const { isOld, skipsQuarantine } = step;
    return async (session, incarnations) => {
      const incarnation = incarnations.at(isOld ? -2 : -1) ?? "none";
      return (await session.writeMembership({ incarnation, membership, skipsQuarantine })) !== undefined;
    };
  }
  return (session) => session[step.op]();
}

interface Answer extends Times {
  readonly kind: string;
  readonly [field: string]: unknown;
}

/** Without names, which every backend chooses for itself. An error is its code. */
async function answerOf({ sessions, incarnations }: Side, asker: Asker, request: Request): Promise<Answer> {
  let reply: unknown;
  try {
    reply = await request(sessions[asker], incarnations);
  } catch (error) {
    const code = codeOf(error);
    if (typeof code !== "string" || !code.startsWith("BACKEND_")) throw error;
    return { kind: code };
  }
  if (typeof reply !== "object" || reply === null) return { kind: text(reply) };
  if ("counter" in reply) {
    const { key, lock, counter, counterLeftMs } = reply as KeyRecord & { readonly key: string };
    return { kind: "record", key, counter, counterLeftMs, ...lock };
  }
  // Each server has its own uptime.
  const { identity, intactMs: _intactMs, ...rest } = reply as Answer & { readonly identity: BackendIdentity };
  if (!incarnations.includes(identity.incarnation)) incarnations.push(identity.incarnation);
  return {
    ...rest,
    incarnationIndex: incarnations.indexOf(identity.incarnation),
    membership: text(identity.membership),
  };
}
