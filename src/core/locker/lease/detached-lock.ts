/**
 * A lock that has no holder. It lasts until its TTL ends, or until a process that knows its owner releases
 * it.
 */
import { renewalAllowanceMs } from "../../protocol/deadlines.js";
import { ClosedError, InvalidOptionError, NoQuorumError } from "../../errors/errors.js";
import { formatKey, formatMs } from "../../errors/format.js";
import { optionNames, rejectUnknownOptions } from "../../errors/validate.js";
import { checkKey } from "../../options/keys.js";
import { longestExtensionMs } from "../../protocol/owner.js";
import { isEnough, majority } from "../../protocol/quorum.js";
import { after, elapsedMs, type Instant } from "../../protocol/time.js";
import type { Backend } from "../../store/backend.js";
import { retryDelayMs } from "../../tuning/backoff.js";
import type { LockerContext } from "../context.js";
import { awaitConnections } from "../query/await-connections.js";
import { shortHash } from "../short-hash.js";
import type { DetachOptions, ReleaseOutcome } from "../lease.js";
import { anyOf, createInterruption, sleep } from "../time/interruption.js";
import type { ExtensionOutcome } from "../vote/extend.js";
import { releaseLock } from "../vote/release.js";
import { ReplicatedLock } from "../vote/replicated-lock.js";
import type { HeldLease } from "./held-lease.js";
import { checkExtended, notDetachableError } from "./lease-errors.js";
import { ttlMsOf } from "./renewal.js";

export interface DetachedLock {
  readonly key: string;
  readonly owner: string;
}

const VERSION = "ql1";
/** An owner, as `AcquireRequest` describes it, and a key. */
const PAYLOAD = /^([!-{}~]{1,255}) (.+)$/s;
/**
 * A backend that has lost its data accepts the lock again after the time of one attempt (`mayRestoreLocks`).
 */
const PATIENCE_IN_ATTEMPTS = 1.5;

const KNOWN = optionNames<DetachOptions>({ mayEndEarly: true });

/** See `Lease.detach`. */
export async function detach(lease: HeldLease, options: DetachOptions): Promise<string> {
  const { context, key } = lease;
  const { mayEndEarly } = resolveDetach(options);
  if (lease.renewal.keepsAlive) throw notDetachableError(key);
  lease.assertHeld();

  const startedAt = context.system.now();
  const restOfTtl = (now: Instant): number => lease.renewal.confirmation?.(now) ?? lease.life.ttlLeftMs(now);
  const needsDisks = (): boolean =>
    !mayEndEarly && ttlMsOf(restOfTtl, context.system.now()) > context.clockBounds.maxValidityMs;
  if (needsDisks()) checkCanLast(context, key);
  const outcome = await confirmEverywhere(lease, () => lease.extendOnce(restOfTtl));
  checkExtended(lease, outcome, startedAt);
  if (needsDisks()) checkLasts(context, key, outcome, startedAt);

  lease.abandon();
  return formatDetached(lease.lock);
}

/** Throws `INVALID_OPTION`. */
function resolveDetach(options: DetachOptions): { readonly mayEndEarly: boolean } {
  rejectUnknownOptions(options, KNOWN, "the options of detach");
  const { mayEndEarly = false } = options;
  if (typeof mayEndEarly === "boolean") return { mayEndEarly };
  throw new InvalidOptionError("mayEndEarly", "true or false", mayEndEarly);
}

/**
 * For a lock that outlasts `maxValidityMs`. Throws `INVALID_OPTION` unless a majority of the backends is
 * durable.
 *
 * Suppose A, B and C keep their locks in memory, and an operator restarts one after the other. A quarantine
 * only outlasts a lease, and no holder is left to restore the lock. So A and B then grant it again.
 */
function checkCanLast({ resolved: { backends }, clockBounds }: LockerContext, key: string): void {
  if (isEnough(majority(backends.length), backends, keepsLocks)) return;

  const names = backends.filter((each) => !keepsLocks(each)).map(({ name }) => name);
  const rule = "true for a lock that outlasts maxValidityMs, unless a majority of the backends is durable";
  const message =
    `lock ${formatKey(key)} was not detached, and you still hold it. It lasts longer than maxValidityMs ` +
    `(${formatMs(clockBounds.maxValidityMs)}), so restarts of ${names.join(", ")} could free it early. ` +
    "Use a majority of durable backends, or accept that with detach({ mayEndEarly: true })";
  throw new InvalidOptionError("mayEndEarly", rule, false, message);
}

/**
 * Throws `NO_QUORUM` unless such a majority has confirmed the lock. Suppose A and B are durable, but only A
 * and C have answered. Once C has restarted, B and C would grant the key.
 */
function checkLasts(
  context: LockerContext,
  key: string,
  outcome: ExtensionOutcome,
  startedAt: Instant,
): void {
  const { backends } = context.resolved;
  const votes = outcome.votes();
  const durable = votes.filter((_, i) => keepsLocks(backends[i] as Backend));
  const missing = durable.filter(({ vote }) => vote !== "granted").map(({ backend }) => backend);
  if (durable.length - missing.length >= majority(backends.length)) return;

  throw new NoQuorumError(
    { key, votes, attempts: 1, waitedMs: elapsedMs(startedAt, context.system.now()) },
    {
      cause: `too few durable backends confirmed it (missing: ${missing.join(", ")}), so it was not detached`,
      nextStep: "you still hold the lease, so call detach again or release it",
    },
  );
}

/** A backend in this process can't restart without all of its clients. */
function keepsLocks({ capabilities }: Backend): boolean {
  return capabilities.durable || capabilities.inProcess === true;
}

/**
 * The checksum makes a damaged string an error. It would otherwise look like a lock that was already
 * released.
 */
export function formatDetached({ key, owner }: DetachedLock): string {
  const payload = Buffer.from(`${owner} ${key}`).toString("base64url");
  return `${VERSION}.${payload}.${shortHash(payload)}`;
}

/** Throws `INVALID_OPTION`. Even a damaged string may contain the secret, so the error only describes it. */
export function parseDetached(text: unknown): DetachedLock {
  const [, payload = ""] = typeof text === "string" ? text.split(".", 2) : [];
  const [, owner, key] = PAYLOAD.exec(Buffer.from(payload, "base64url").toString()) ?? [];
  if (owner !== undefined && key !== undefined && formatDetached({ key, owner }) === text)
    return { key: checkKey(key), owner };

  const rule = "the unchanged string that lease.detach() resolved to";
  const got =
    typeof text === "string" ? `another string, of length ${text.length}` : `a value of type ${typeof text}`;
  throw new InvalidOptionError(
    "text",
    rule,
    got,
    `the argument of releaseDetached must be ${rule}; got ${got}`,
  );
}

/**
 * Puts a lock on every backend that responds, and resolves to the outcome of the last confirmation.
 *
 * Hedging may have left the lock on A and B only, and nobody will heal it once it is detached. If B then lost
 * its data, B and C would grant the key again.
 */
export async function confirmEverywhere(
  { context, remainingMs }: HeldLease,
  confirm: () => Promise<ExtensionOutcome>,
): Promise<ExtensionOutcome> {
  const { system, resolved, closing, clockBounds } = context;
  const deadlineMs = renewalAllowanceMs(clockBounds.maxValidityMs);
  const untilAt = after(system.now(), Math.min(PATIENCE_IN_ATTEMPTS * deadlineMs, remainingMs / 3));
  const leftMs = (): number => Math.max(0, elapsedMs(system.now(), untilAt));

  for (let tries = 1; ; tries++) {
    const outcome = await confirm();
    if (outcome.kind !== "extended") return outcome;

    const answered = createInterruption();
    void outcome.allAnswered().then(() => answered.interrupt());
    await sleep(system, Math.min(deadlineMs / 2, leftMs()), anyOf(answered, closing));

    // Such a backend has just restarted, or has voted for a rival that is about to release that vote.
    const mayAcceptSoon = outcome
      .votes()
      .some(({ vote }) => ["denied", "quarantined", "blank"].includes(vote));
    if (!mayAcceptSoon || leftMs() < 1 || closing.interrupted()) return outcome;
    await sleep(system, Math.min(retryDelayMs(tries, resolved.backoff, system.random()), leftMs()), closing);
  }
}

/** See `Locker.releaseDetached`. This may be the first request of its process. */
export async function releaseDetached(
  context: LockerContext,
  detached: DetachedLock,
): Promise<ReleaseOutcome> {
  await awaitConnections(context, "quorum");
  if (context.closing.interrupted()) throw new ClosedError();

  const ttlMs = longestExtensionMs(detached.owner, context.clockBounds.maxValidityMs);
  const lock = new ReplicatedLock(context, detached);
  lock.assumeEverywhere(ttlMs);
  return releaseLock(context, lock, context.timeLimitMs(ttlMs));
}
