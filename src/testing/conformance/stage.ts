/** The setup of most cases: a session on a voting backend, an unused key, and shorthands for the requests. */
import type {
  AcquireReply,
  AcquireRequest,
  BackendIdentity,
  BackendSession,
  Deployment,
  ExtendReply,
  ExtendRequest,
  KeyRecord,
  Quarantined,
  ReleaseReply,
} from "../../core/store/backend.js";
import { membershipOf, toStored } from "../../core/protocol/membership.js";
import { check, checkSame, codeOf } from "./check.js";
import { casesWith, type Cases, type ConformanceContext } from "./case.js";
import { timeLimit, type InTime } from "./time-limit.js";

/**
 * Owners as a locker makes them: 32 hexadecimal digits, and perhaps a label. This one has the longest label.
 */
export const ALICE: string = `a11ce000000000000000000000000001:${"%C3%BC".repeat(32)}`;
export const BOB: string = "b0b00000000000000000000000000002";
export const CAROL: string = "ca401000000000000000000000000003";

export function ownerOf(index: number): string {
  return index.toString(16).padStart(32, "0");
}

interface Stored {
  readonly owner: string | undefined;
  readonly fence: bigint | undefined;
  readonly counter: bigint;
}

/** One session and one key, which all methods use. */
export interface Stage {
  readonly session: BackendSession;
  readonly key: string;
  /** A TTL that is worth waiting for. */
  readonly shortMs: number;
  /** A TTL that outlasts any case. */
  readonly longMs: number;
  /** By default for the long TTL, with a fresh proposal. */
  acquire(owner: string, more?: Partial<AcquireRequest>): Promise<AcquireReply>;
  /** Acquires, and fails the case unless it was granted. */
  grant(owner: string, more?: Partial<AcquireRequest>): Promise<bigint>;
  raise(request: Omit<Raise, "key">): Promise<"raised" | "refused">;
  /** By default with the long TTL, and without permission to heal. */
  extend(
    owner: string,
    more: Partial<ExtendRequest> & { readonly token: bigint },
  ): Promise<ExtendReply["kind"]>;
  release(owner: string): Promise<ReleaseReply>;
  inspect(): Promise<KeyRecord>;
  /** Fails the case unless the backend stores these values for the key. `owner: undefined` means no lock. */
  shows(expected: Partial<Stored>): Promise<void>;
  /** Waits until a lock that was granted earlier with this TTL has certainly expired. */
  outlive(ttlMs: number): Promise<void>;
  /** The time limit for checks that rely on a lock with this TTL. Call it before asking for the lock. */
  within(ttlMs: number): InTime;
}

/** Cases that begin on a backend that votes, with a key of their own. */
export const casesOnStage: Cases<Stage> = casesWith(async (context, test) => test(await stageOn(context)));

type Raise = Pick<ExtendRequest, "key" | "owner" | "token"> & { readonly fence: bigint };

/** Raises a backend's counter to the token of an attempt to which it granted less. */
export async function raise(session: BackendSession, request: Raise): Promise<"raised" | "refused"> {
  const { kind } = await session.extend({ ...request, ttlMs: 0, mayHeal: false });
  return kind === "extended" ? "raised" : "refused";
}

/** A stage on a backend that votes. */
export async function stageOn(context: ConformanceContext, overrides?: Partial<Deployment>): Promise<Stage> {
  const session = await context.open(overrides);
  await putInService(context, session);
  return stageWith(context, session);
}

/** A stage on a session as it is, with an unused key unless another one is given. */
export function stageWith(
  context: ConformanceContext,
  session: BackendSession,
  key: string = context.freshKey(),
): Stage {
  const { earlyByMs, lateByMs } = context.capabilities;
  const shortMs = 150 + 2 * Math.ceil(earlyByMs + lateByMs + context.toleranceMs);
  const longMs = Math.min(context.deployment.maxValidityMs, 10_000 + 10 * shortMs);

  function acquire(owner: string, more?: Partial<AcquireRequest>): Promise<AcquireReply> {
    return session.acquire({ key, owner, ttlMs: longMs, proposal: context.proposal(), ...more });
  }

  return {
    session,
    key,
    shortMs,
    longMs,
    acquire,
    async grant(owner, more): Promise<bigint> {
      const reply = await acquire(owner, more);
      check(reply.kind === "granted", `a free lock must be granted; the reply was ${reply.kind}`);
      return reply.fence;
    },
    raise: (request) => raise(session, { key, ...request }),
    async extend(owner, more): Promise<ExtendReply["kind"]> {
      return (await session.extend({ key, owner, ttlMs: longMs, mayHeal: false, ...more })).kind;
    },
    release: (owner) => session.release(key, owner),
    inspect: () => session.inspect(key),
    async shows(expected): Promise<void> {
      const { lock, counter } = await session.inspect(key);
      const stored: Stored = { owner: lock?.owner, fence: lock?.fence, counter };
      for (const name of Object.keys(expected) as (keyof Stored)[]) {
        checkSame(`the ${name} that is stored`, stored[name], expected[name]);
      }
    },
    outlive: (ttlMs) => context.waitMs(ttlMs + lateByMs + context.toleranceMs + 1),
    within: (ttlMs) => timeLimit(context, ttlMs - earlyByMs),
  };
}

/** Puts a backend into service, whatever it was before. */
export async function putInService(context: ConformanceContext, session: BackendSession): Promise<void> {
  const { kind } = await answer(context, () => session.status());
  if (kind !== "in-service") await setUpBackend(context, session, { skipsQuarantine: true });
  checkSame("the status of a backend that has been set up", (await session.status()).kind, "in-service");
}

/** Replaces any stored membership with the context's. A session with other settings passes its own. */
export async function setUpBackend(
  { deployment }: Pick<ConformanceContext, "deployment">,
  session: BackendSession,
  { skipsQuarantine }: { readonly skipsQuarantine: boolean },
): Promise<void> {
  const { identity } = await session.readMembership({ readOnly: false });
  const write = {
    incarnation: identity?.incarnation ?? "",
    membership: toStored(membershipOf(deployment)),
    skipsQuarantine,
  };
  check(
    (await session.writeMembership(write)) !== undefined,
    "setting up the current incarnation must succeed",
  );
}

const MAX_RECONNECT_MS = 10_000;
const RECONNECT_STEP_MS = 20;
const WHILE_RESTARTING: readonly unknown[] = [
  "BACKEND_NOT_CONNECTED",
  "BACKEND_DISCONNECTED",
  "BACKEND_TIMEOUT",
  "BACKEND_UNRESPONSIVE",
  // On an empty PostgreSQL, concurrent cases take turns at creating their tables.
  "BACKEND_BUSY",
];

/** Repeats a request until the backend answers, since a session reconnects after a restart. */
export async function answer<T>(
  context: ConformanceContext,
  ask: () => Promise<T>,
  codes: readonly unknown[] = WHILE_RESTARTING,
): Promise<T> {
  const giveUpAt = context.nowMs() + MAX_RECONNECT_MS;
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      if (!codes.includes(codeOf(error)) || context.nowMs() > giveUpAt) throw error;
      await context.waitMs(RECONNECT_STEP_MS);
    }
  }
}

/** Wipes the backend, and returns a session and the blank backend's identity. */
export async function blankBackend(
  context: ConformanceContext,
  overrides?: Partial<Deployment>,
): Promise<{ readonly session: BackendSession; readonly identity: BackendIdentity }> {
  await context.restart?.lost?.();
  const session = await context.open(overrides);
  const { kind, identity } = await answer(context, () => session.status());
  checkSame("the status of an empty backend", kind, "blank");
  return { session, identity };
}

/** Wipes the backend, sets it up, and returns a session and its quarantine. */
export async function wipedBackend(
  context: ConformanceContext,
  overrides?: Partial<Deployment>,
): Promise<Quarantined & { readonly session: BackendSession }> {
  const { session } = await blankBackend(context, overrides);
  await setUpBackend(context, session, { skipsQuarantine: false });
  return { session, ...(await quarantineOf(session)) };
}

export async function quarantineOf(session: BackendSession): Promise<Quarantined> {
  const status = await session.status();
  check(status.kind === "quarantined", `the status is ${status.kind}, and should be quarantined`);
  return status;
}
