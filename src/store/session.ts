/**
 * A store in use by one locker: the only session there is. An operation takes the fast path of the store, if there is
 * one and the case is plain. Otherwise it reads the record of a key, decides by `protocol/lock-record.ts` and
 * `protocol/metadata.ts`, and writes only if nothing has changed since. A release skips the read if the session remembers
 * the record (`held-locks.ts`).
 */
import type {
  AcquireReply,
  AcquireRequest,
  Backend,
  BackendIdentity,
  BackendSession,
  Deployment,
  HealthCheck,
  ExtendReply,
  ExtendRequest,
  KeyRecord,
  ListPage,
  ListRequest,
  PageRequest,
  Quarantined,
  ReleaseReply,
  Ticket,
} from "./backend.js";
import { mayRestoreLocks, type Metadata } from "../protocol/metadata.js";
import { copyOf, storedAfter, type JobCopy, type JobUpdate, type ParsedJob } from "../protocol/job-copy.js";
import type { JobRecord } from "../protocol/job-record.js";
import { MAX_RESERVED_MS, waitingNow } from "../protocol/key-queue.js";
import {
  acquireKey,
  extendKey,
  forceReleaseKey,
  withoutExpired,
  leaveKey,
  raiseCounter,
  releaseKey,
  type AcquireAnswer,
  type LockRecord,
  type RecordContext,
  type Step,
} from "../protocol/lock-record.js";
import type { ClockReading } from "../protocol/time.js";
import { clampProposal, skewMicros } from "../protocol/token.js";
import type { Intent, Read, Store } from "./store.js";
import { HeldLocks, type HeldLock } from "./held-locks.js";
import { formatStoredJob, parseStoredJob } from "./job-record-text.js";
import { LockingRequests, type LockingRequest } from "./locking-requests.js";
import { counterCorrupt, newerJobFormat } from "./backend-errors.js";
import { READ_ONLY, MAY_CREATE, SessionMetadata, untilDone } from "./session-metadata.js";

export interface SessionOptions {
  /** Names a new memory. Default: at random. */
  readonly newId?: () => string;
  /** The wall clock of this host, for a store that has none. Default: `Date.now`. */
  readonly wallMs?: () => number;
  /** A clock of this process in milliseconds, which never goes back. Default: `performance.now`. */
  readonly monotonicMs?: () => number;
  /** Locks last this much longer than asked for; see {@link Capabilities.severalClocks}. Default 0. */
  readonly longerMs?: number;
  /** Called before each read of the store. The returned function takes its wall clock. */
  readonly asksClock?: () => (wall: ClockReading | undefined) => void;
}

interface UnderMetadata<Version> {
  readonly metadata: Metadata;
  readonly seen: Read<Version>;
  readonly context: RecordContext;
}

/** A place in the wait queue is only advice, and worth fewer tries. */
const MAX_BEST_EFFORT_TRIES = 8;
/** Writes between two calls of `purge`. */
const PURGE_EVERY = 500;

/** Opens the store of a backend. It is closed with the session. */
export function openSession(
  backend: Pick<Backend, "name" | "capabilities" | "open">,
  deployment: Deployment,
  options: SessionOptions = {},
): BackendSession {
  return new StoreSession(backend.open(deployment), backend, deployment, options);
}

class StoreSession<Version> extends SessionMetadata<Version> implements BackendSession {
  readonly watch?: NonNullable<BackendSession["watch"]>;
  readonly leave?: NonNullable<BackendSession["leave"]>;
  readonly save?: NonNullable<BackendSession["save"]>;
  readonly #store: Store<Version>;
  readonly #read: Store<Version>["read"];
  readonly #asksClock: SessionOptions["asksClock"];
  readonly #skewMicros: bigint;
  readonly #longerMs: number;
  readonly #locking = new LockingRequests();
  readonly #monotonicMs: () => number;
  readonly #held: HeldLocks<Version>;
  #untilPurge = PURGE_EVERY;

  constructor(
    store: Store<Version>,
    { name, capabilities: { durable } }: Pick<Backend, "name" | "capabilities">,
    deployment: Deployment,
    { newId, wallMs, monotonicMs = () => performance.now(), longerMs = 0, asksClock }: SessionOptions,
  ) {
    const { metadataLocation: place = { metadata: "its metadata record" } } = store;
    const read: Store<Version>["read"] = async (key, intent) => {
      const tell = asksClock?.();
      const seen = await store.read(key, intent);
      tell?.(seen.wall);
      return seen;
    };
    super(
      { read, swapMetadata: (text, seen) => store.swapMetadata(text, seen) },
      { name, durable, deployment, place, wallMs, ...(newId && { newId }) },
    );
    this.#store = store;
    this.#read = read;
    this.#asksClock = asksClock;
    this.#skewMicros = skewMicros(deployment.clockSkewMs);
    this.#longerMs = longerMs;
    this.#monotonicMs = monotonicMs;
    this.#held = new HeldLocks(monotonicMs);
    if (store.save !== undefined) this.save = store.save.bind(store);
    // A session that has only peeked must not write the metadata record.
    store.onReconnect?.(async () => (this.known === undefined ? undefined : this.learn()));
    const { wakeUps } = store;
    if (wakeUps === undefined) return;
    this.watch = (listener) => wakeUps.watch(listener);
    this.leave = async (key, ticketId) => {
      wakeUps.left?.(ticketId);
      const id = wakeUps.address(ticketId);
      if (id === undefined) return;
      if (store.fast?.leave !== undefined) await store.fast.leave(key, id);
      else await this.#underAnyMetadata(key, (kept, context) => leaveKey(kept, id, context));
    };
  }

  /** Without asynchronous functions on the usual way, which would cost a tenth of a busy client. */
  acquire(request: AcquireRequest): Promise<AcquireReply> {
    const { key, owner, ttlMs, proposal, ticket } = request;
    const named = this.#named(ticket);
    const asked: AcquireRequest = { key, owner, ttlMs: ttlMs + this.#longerMs, proposal, ticket: named };
    const since = this.#locking.releases;
    const { known } = this;
    const { fast } = this.#store;
    const replying =
      fast !== undefined && known?.votes === true
        ? fast.acquire(asked, known.text).then((answer) => {
            const reply = answer && replyOf(answer, known.identity, this.deployment);
            // Mostly the metadata record is a new one. One read tells it, and who has the key: a win waits for that.
            return reply ?? this.#locking.during(asked, since, (own) => this.#acquireInSteps(asked, own));
          })
        : this.#learnAndAcquire(asked, since);
    return ticket === undefined || named === undefined
      ? replying
      : replying.then((reply) => {
          if (reply.kind === "held") this.#store.wakeUps?.joined?.(ticket);
          else this.#store.wakeUps?.left?.(ticket.id);
          return reply;
        });
  }

  /** As the store names it. Undefined if it wakes nobody. */
  #named(ticket: Ticket | undefined): Ticket | undefined {
    if (ticket === undefined) return undefined;
    const id = this.#store.wakeUps?.address(ticket.id);
    return id === undefined ? undefined : { ...ticket, id };
  }

  #learnAndAcquire(asked: AcquireRequest, since: number): Promise<AcquireReply> {
    return this.#locking.during(asked, since, async (own) => {
      const { fast } = this.#store;
      if (fast !== undefined && this.known?.votes !== false) {
        const status = await this.learn();
        // A new deployment has no locks.
        if (status.kind === "quarantined" && status.identity.membership === undefined) return status;
        const { known } = this;
        const isPlain = known?.votes === true && !own.isOver;
        const answer = isPlain ? await fast.acquire(asked, known.text) : undefined;
        const reply = answer && known && replyOf(answer, known.identity, this.deployment);
        if (reply !== undefined) return reply;
      }
      return this.#acquireInSteps(asked, own);
    });
  }

  #acquireInSteps(asked: AcquireRequest, own: LockingRequest): Promise<AcquireReply> {
    const { key, owner, ttlMs, proposal, ticket } = asked;
    return this.#underMetadata<AcquireReply>(key, { ttlMs, own }, ({ metadata, seen, context }) => {
      const { reader } = this;
      const quarantined = reader.quarantine(metadata, seen);
      if (quarantined !== undefined) {
        // Programs with an old list may have locked the key before the quarantine.
        const { lock } = this.#recordIn(seen);
        const lockedMs = lock === undefined || lock.owner === owner ? undefined : lock.remainingMs;
        return { answer: { ...quarantined, lockedMs }, next: undefined };
      }
      const identity = reader.identityOf(metadata, seen);
      // Its release has come already.
      if (own.isOver) return { answer: { kind: "held", remainingMs: undefined, identity }, next: undefined };
      const request = { owner, ttlMs, proposal: clamped(proposal, seen.wall, this.#skewMicros), ticket };
      const { answer, ...step } = acquireKey(seen.key?.value, request, context);
      if (answer.kind === "counter-full") throw counterCorrupt(this.name, key);
      if (answer.kind === "granted")
        return { answer: { ...answer, identity }, next: durably(step, seen.key?.value) };
      return { answer: { ...answer, identity }, ...step };
    });
  }

  extend(request: ExtendRequest): Promise<ExtendReply> {
    const asked = { ...request, ttlMs: request.ttlMs === 0 ? 0 : request.ttlMs + this.#longerMs };
    const since = this.#locking.releases;
    const { known } = this;
    const fast = known && this.#store.fast?.extend(asked, known.text);
    const inSteps = (): Promise<ExtendReply> =>
      this.#locking.during(request, since, (own) => this.#extendInSteps(asked, own));
    if (fast === undefined) return inSteps();
    return fast.then((kind) => {
      // A quarantined backend may have granted another's lock after it forgot this one.
      const isFinal = kind === "extended" || (kind === "not-owner" && known?.votes === true);
      return isFinal && known !== undefined ? { kind, identity: known.identity } : inSteps();
    });
  }

  #extendInSteps(request: ExtendRequest, own: LockingRequest): Promise<ExtendReply> {
    const { key, ttlMs, mayHeal } = request;
    return this.#underMetadata<ExtendReply>(key, { ttlMs, own }, ({ metadata, seen, context }) => {
      const { reader } = this;
      const quarantined = reader.quarantine(metadata, seen);
      const asked = {
        ...request,
        mayHeal: mayHeal && !own.isOver,
        quarantined: quarantined !== undefined,
        mayRestoreLocks:
          quarantined !== undefined && mayRestoreLocks(quarantined.remainingMs, this.deployment),
      };
      const { answer, next } = extendKey(seen.key?.value, asked, context);
      if (answer === "quarantined") return { answer: quarantined as Quarantined, next };
      return { answer: { kind: answer, identity: reader.identityOf(metadata, seen) }, next };
    });
  }

  release(key: string, owner: string, asked?: Ticket): Promise<ReleaseReply> {
    const ticket = this.#named(asked);
    // Before the write, since the watch may show its effect at once.
    if (asked !== undefined && ticket !== undefined) this.#store.wakeUps?.joined?.(asked);
    const writes = this.#locking.release(key, owner);
    return writes === undefined
      ? this.#releaseNow(key, owner, ticket)
      : writes.then(() => this.#releaseNow(key, owner, ticket));
  }

  #releaseNow(key: string, owner: string, ticket: Ticket | undefined): Promise<ReleaseReply> {
    const held = this.#held.take(key, owner);
    const afterRead = (): Promise<ReleaseReply> =>
      this.#underAnyMetadata(key, (kept, context) => releaseKey(kept, { owner, ticket }, context));
    // A ticket's place in the wait queue is dated by the store's clock, which takes a read.
    const inSteps = (): Promise<ReleaseReply> =>
      held === undefined || ticket !== undefined
        ? afterRead()
        : this.#releaseRemembered(key, held).then((outcome) => (outcome === "stale" ? afterRead() : outcome));
    const { fast } = this.#store;
    return fast === undefined
      ? inSteps()
      : fast.release(key, owner, ticket).then((released) => released ?? inSteps());
  }

  async #releaseRemembered(
    key: string,
    { owner, seen, now }: HeldLock<Version>,
  ): Promise<"released" | "stale"> {
    const { next } = releaseKey(seen.key?.value, { owner }, { ...this.#contextOf(seen), now });
    if (next === undefined) return "stale";

    const swapped = await this.#store.swap(key, next, { seen, underMetadata: false });
    if (swapped === "conflict") return "stale";
    this.#purgePeriodically(seen);
    return "released";
  }

  forceRelease(key: string): Promise<boolean> {
    return this.#underAnyMetadata(key, forceReleaseKey);
  }

  async inspect(key: string): Promise<KeyRecord> {
    return this.#recordIn(await this.#read(key, READ_ONLY));
  }

  #recordIn({ now, wall, key: found }: Read<Version>): KeyRecord {
    const { lock, counter, queue, retainUntil } = withoutExpired(found?.value, now);
    const waiting = waitingNow(queue, now);
    // As it was written: from the latest time that the clock may show.
    const counterLeftMs = wall && counter > 0n ? retainUntil - now.atMostMs : undefined;
    if (lock === undefined) return { lock, counter, counterLeftMs, waiting };
    const { owner, fence, expiresAt } = lock;
    // With a coarse clock, the least that may be left.
    const remainingMs = Math.max(0, expiresAt - now.atMostMs - this.#longerMs);
    return { lock: { owner, fence, remainingMs }, counter, counterLeftMs, waiting };
  }

  list(request: ListRequest): Promise<ListPage> {
    return this.#store.list(request);
  }

  raiseCounter(key: string, token: bigint): Promise<bigint> {
    return this.#underAnyMetadata(key, (kept, context) => raiseCounter(kept, token, context));
  }

  readJob(name: string): Promise<JobCopy> {
    return untilDone(this.name, async () => {
      const { seen, stored } = await this.#readJob(name, MAY_CREATE);
      const metadata = await this.in(seen);
      if (metadata === undefined) return undefined;

      const intactForMs = this.reader.intactForMs(metadata, seen);
      return copyOf(stored, { intactForMs, wall: seen.wall, wallMs: this.reader.wallOf(seen).atLeastMs });
    });
  }

  async peekJob(name: string): Promise<JobCopy> {
    const { seen, stored } = await this.#readJob(name, READ_ONLY);
    return copyOf(stored, { intactForMs: 0, wall: seen.wall, wallMs: this.reader.wallOf(seen).atLeastMs });
  }

  mergeJob(name: string, update: JobUpdate): Promise<JobRecord> {
    return untilDone(this.name, async () => {
      const { seen, stored } = await this.#readJob(name, MAY_CREATE);
      const next = storedAfter(stored, update, this.reader.wallOf(seen).atMostMs);
      const text = formatStoredJob(next);
      if (text === seen.job?.value && !update.mustWrite) return next.record;

      const swapped = await this.#store.swapJob(name, text, seen);
      return swapped === "written" ? next.record : undefined;
    });
  }

  async #readJob(name: string, intent: Intent): Promise<{ seen: Read<Version>; stored: ParsedJob }> {
    const reportClock = this.#asksClock?.();
    const seen = await this.#store.readJob(name, intent);
    reportClock?.(seen.wall);

    const stored = parseStoredJob(seen.job?.value);
    if (stored.kind === "newer-format") throw newerJobFormat(this.name, name);
    return { seen, stored };
  }

  listJobs(request: PageRequest): Promise<ListPage> {
    return this.#store.listJobs(request);
  }

  checkHealth(): Promise<HealthCheck> {
    return this.#store.checkHealth();
  }

  close(): Promise<void> {
    this.#store.wakeUps?.close();
    return this.#store.close();
  }

  #underMetadata<Answer>(
    key: string,
    how: { readonly ttlMs: number | undefined; readonly own?: LockingRequest },
    decide: (at: UnderMetadata<Version>) => Step<Answer>,
  ): Promise<Answer> {
    return this.#change(key, { ...how, underMetadata: true }, async (seen) => {
      const metadata = await this.in(seen);
      return metadata && (() => decide({ metadata, seen, context: this.#contextOf(seen) }));
    });
  }

  #underAnyMetadata<Answer>(
    key: string,
    decide: (kept: LockRecord | undefined, context: RecordContext) => Step<Answer>,
  ): Promise<Answer> {
    return this.#change(
      key,
      { ttlMs: undefined, underMetadata: false },
      async (seen) => () => decide(seen.key?.value, this.#contextOf(seen)),
    );
  }

  /**
   * Does one step to a key. `prepare` returns undefined if another read is needed. The step is decided in the turn in
   * which it is written, so that no release comes between.
   */
  async #change<Answer>(
    key: string,
    how: {
      readonly ttlMs: number | undefined;
      readonly underMetadata: boolean;
      readonly own?: LockingRequest;
    },
    prepare: (seen: Read<Version>) => Promise<(() => Step<Answer>) | undefined>,
  ): Promise<Answer> {
    const store = this.#store;
    const { answer } = await untilDone(this.name, async (tries) => {
      const askedAtMs = this.#monotonicMs();
      const seen = await this.#read(key, { mayLockForMs: how.ttlMs });
      let step: Step<Answer> | undefined;
      try {
        const decide = await prepare(seen);
        step = decide?.();
      } finally {
        if (step?.next === undefined) store.discard?.(seen, key);
      }
      if (step?.next === undefined) return step;
      const writing = store.swap(key, step.next, { seen, underMetadata: how.underMetadata });
      if (how.own !== undefined) how.own.writing = writing;
      // A request gets its answer even if its place in the wait queue cannot be written.
      const written = await (step.isBestEffort === true ? writing.catch(() => "given up") : writing);
      if (written === "conflict" && !(step.isBestEffort === true && tries >= MAX_BEST_EFFORT_TRIES))
        return undefined;
      if (how.own !== undefined && typeof written === "object") {
        const record = { value: step.next, version: written.version };
        this.#held.remember(key, { owner: how.own.owner, seen, askedAtMs, written: record });
      }
      this.#purgePeriodically(seen);
      return step;
    });
    return answer;
  }

  #contextOf({ now, wall }: Read<Version>): RecordContext {
    const { tokenRetentionMs: retentionMs, quarantineMs } = this.deployment;
    // Without a wall clock that could be set back, a lock ends when the store says so.
    return { now, retentionMs, maxLockMs: wall && quarantineMs };
  }

  #purgePeriodically({ now }: Read<Version>): void {
    if (this.#store.purge === undefined || --this.#untilPurge > 0) return;
    this.#untilPurge = PURGE_EVERY;
    // Records that cannot be deleted now are deleted another time.
    this.#store.purge(now).catch(() => undefined);
  }
}

/**
 * The record to write for a request that succeeds, even if the store shows the request's effect already.
 *
 * Some stores, such as a standalone MongoDB, let readers see a write before it is on disk. Suppose the disk stalls,
 * an acquire times out, and its retry finds the lock in place. If the retry reported a grant without writing, a crash
 * would erase a lock that has a holder. So only an acknowledged write proves a success.
 */
function durably(step: Pick<Step<unknown>, "next">, stored: LockRecord | undefined): LockRecord | undefined {
  return step.next ?? stored;
}

/** Undefined for what the session must decide: a full counter, and a lock that lasts too long. */
function replyOf(
  answer: AcquireAnswer,
  identity: BackendIdentity,
  { quarantineMs }: Deployment,
): AcquireReply | undefined {
  if (answer.kind === "granted") return { kind: "granted", fence: answer.fence, identity };
  if (answer.kind !== "held") return undefined;
  // The end was written before the clock was set back. `acquireKey` gives it an earlier one.
  const isTooLong = answer.remainingMs > (answer.reserved === true ? MAX_RESERVED_MS : quarantineMs);
  return isTooLong ? undefined : { ...answer, identity };
}

/** Moves the proposal into the window around the store's wall clock, which may be coarse. */
function clamped(proposal: bigint, wall: ClockReading | undefined, skew: bigint): bigint {
  if (wall === undefined) return proposal;
  const micros = (ms: number): bigint => BigInt(Math.round(ms * 1000));
  const atMost = micros(wall.atMostMs);
  return clampProposal(proposal, proposal > atMost ? atMost : micros(wall.atLeastMs), skew);
}
