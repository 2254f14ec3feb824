/**
 * Learns which servers the members are and which of them decide (`protocol/membership.ts`). Tells those that forgot
 * it, and starts new ones.
 */
import type { BackendIdentity, BackendSession, Quarantined, StatusReply } from "../../store/backend.js";
import {
  isVoter,
  initialMembership,
  formatMembership,
  isSameMembership,
  parseMembership,
  type Membership,
} from "../../protocol/membership.js";
import { after, elapsedMs, latest, type Instant } from "../../protocol/time.js";
import { bootstrapPauseMs } from "../../protocol/timing.js";
import type { BackendError, BackendErrorCode, QuorumLockError } from "../../errors/errors.js";
import type { LockerParts } from "./parts.js";
import {
  foreignWarning,
  LIST_WARNING,
  listMismatchText,
  notAMember,
  problemOf,
  sameServer,
  splitBrainMessage,
  tooFewNamed,
} from "./problems.js";
import { shortHash } from "../report/events.js";
import { answersDeadlineMs, type Endpoint } from "../endpoint/endpoint.js";
import { MembershipView, type QuorumConfig } from "./view.js";
import { sleep, orTimeout } from "../time/waiting.js";

type IdentifiedReply = { readonly kind: string; readonly identity: BackendIdentity } | Quarantined;

export class MembershipTracker {
  /** Which servers decide, as far as this locker has heard. */
  readonly view: MembershipView;
  readonly #parts: LockerParts;
  /** The time in which a program with an old list begins anew with a server that can lose its data. */
  readonly #beginMs: number;
  /** The pause before a bootstrap, in which a holder tells servers that forgot. */
  readonly #bootstrapPauseMs: number;
  readonly #mismatches = new Map<Endpoint, BackendError>();
  /** The end of the last pause that this locker has waited for. */
  #pausedUntil: Instant | undefined;
  /** Bit i: a warning has said that member i belongs to another deployment. */
  #warned = 0;
  #hasReportedListMismatch = false;
  #bootstrapping: Promise<unknown> | undefined;
  readonly #installing = new Map<Endpoint, Promise<unknown>>();
  /** The last quarantine of each member that was reported, by its incarnation. */
  readonly #reported = new Map<Endpoint, string>();
  /** Made once for each member, since an error costs more than an answer. */
  readonly #notAMember = new Map<Endpoint, BackendError>();

  constructor(parts: LockerParts) {
    const { endpoints, resolved, clockBounds } = parts;
    this.#parts = parts;
    // Servers that keep their data, or are in the memory of this process, would remember a deployment. All must be such
    // servers, since one may be new in the list.
    const isRemembered =
      resolved.deployment.restartGuard !== "auto" ||
      endpoints.every(
        ({ backend: { capabilities } }) => capabilities.durable || capabilities.acquireRoundTrips === 0,
      );
    this.#beginMs = bootstrapPauseMs(resolved.deployment, clockBounds.driftPpm);
    this.#bootstrapPauseMs = isRemembered ? 0 : this.#beginMs;
    const ids = endpoints.map(({ addressId }) => addressId);
    this.view = new MembershipView(ids, resolved.deployment.quorum);
  }

  /** Who decides by now; another object as soon as that changes. */
  get quorumConfig(): QuorumConfig {
    return this.view.quorumConfig;
  }

  get quorum(): number {
    return this.view.quorumConfig.quorum;
  }

  /** The number of servers that decide, named by this locker or not. */
  get size(): number {
    return this.view.quorumConfig.size;
  }

  /** Why this program gets no lock, though its servers may be well: others decide, or may do so. */
  untrusted(): string | undefined {
    const { endpoints } = this.#parts;
    const { brokenInvariant } = this.view;
    if (brokenInvariant !== undefined)
      return `quorum-lock broke its own rule that ${brokenInvariant}. Please report this`;
    const silent = endpoints.filter(({ index }) => !this.view.hasAnswered(index) || this.view.isStale(index));
    if (this.view.isSplitBrainRuledOut || silent.length === 0) {
      if (this.view.foreignEndpoint() !== undefined) return splitBrainMessage(endpoints, this.view);
      // A silent server that left the set may look like one that decides, under another address.
      const named = this.voters().length;
      return named < this.quorum ? tooFewNamed(named, this.view) : undefined;
    }
    if (this.view.quorumConfig.membership === undefined) return undefined;
    const names = silent.map(({ backend }) => backend.name).join(" and ");
    return `${names} must answer once, since other programs may lock there; or leave it out of the list`;
  }

  /**
   * True if a win must wait for this member: it may be in use by programs with an old list. Half of the time to begin
   * is left for the holder, who tells it the set.
   */
  isAwaited(endpoint: Endpoint, now: Instant): boolean {
    // One that refuses answers at once. Only one that hangs is left out, or each lock would wait for it.
    if (HANGS.has(endpoint.lastFault?.code) || !this.isAsked(endpoint)) return false;
    return !endpoint.isVoting() || !this.view.wasConfirmed(endpoint.index, now, this.#beginMs / 2);
  }

  /** True when the members are the very servers that decide. */
  get allVote(): boolean {
    const { size } = this.view.quorumConfig;
    const { length } = this.#parts.endpoints;
    return size === length && this.view.voters === (1 << length) - 1;
  }

  /** True for a member that is in the set, or may be. */
  isAsked({ index }: Endpoint): boolean {
    return (this.view.quorumConfig.asked & (1 << index)) !== 0;
  }

  /** The members that are known to decide, each server once. Who counts is the same for locks, runs and reports. */
  voters(): readonly Endpoint[] {
    return this.#parts.endpoints.filter(
      ({ index, duplicateOf }) => duplicateOf === undefined && this.view.isMember(index),
    );
  }

  /** True if the answer of a server with this identity is a vote by the present set. */
  isVote({ membership }: BackendIdentity): boolean {
    const { membership: set } = this.view.quorumConfig;
    return set !== undefined && isVoter(set, parseMembership(membership));
  }

  /** Notes a reply to a request that was sent at `askedAt`. Returns undefined when it counts, else the reason why not. */
  handleReply(endpoint: Endpoint, askedAt: Instant, reply: IdentifiedReply): BackendError | undefined {
    const refused = this.recordReply(endpoint, askedAt, reply);
    if (this.view.outdated !== 0) void this.install(this.view.outdated);
    if (isQuarantined(reply)) this.#reportQuarantine(endpoint, reply);
    if (this.view.foreign !== this.#warned) this.#reportForeign();
    return refused;
  }

  /** As {@link MembershipTracker.handleReply}, but changes nothing on any backend. */
  recordReply(endpoint: Endpoint, askedAt: Instant, reply: IdentifiedReply): BackendError | undefined {
    const { view } = this;
    const { index } = endpoint;
    if (this.#mismatches.size > 0) this.#mismatches.delete(endpoint);
    if (isQuarantined(reply)) {
      const endsAt = after(this.#parts.system.now(), reply.remainingMs);
      endpoint.quarantine = { incarnation: reply.identity.incarnation, endsAt };
    } else if (!this.#mayStillWait(endpoint, reply)) endpoint.quarantine = undefined;

    const { membership: set } = view.quorumConfig;
    if (reply.identity === endpoint.identity && view.hasAnswered(index)) view.confirm(index, askedAt);
    else {
      this.#identify(endpoint, reply.identity);
      const times = {
        askedAt,
        receivedAt: this.#parts.system.now(),
        pauseEndsAt: this.#pauseEndsAt(endpoint, askedAt),
      };
      view.update(index, reply.identity.membership, times);
    }
    this.#reportChange(set);
    return this.refusalOf(endpoint, reply);
  }

  /**
   * When an empty server begins to count as unused. Its quarantine began when it was first found empty, so the pause is
   * served once for each server, and not by each process. Under "strict" it lasts as long as the quarantine.
   */
  #pauseEndsAt({ quarantine }: Endpoint, askedAt: Instant): Instant {
    if (quarantine === undefined) return askedAt;
    const { system, resolved } = this.#parts;
    const { restartGuard, quarantineMs } = resolved.deployment;
    const pauseMs = restartGuard === "strict" ? quarantineMs : this.#bootstrapPauseMs;
    const now = system.now();
    const leftMs = pauseMs - Math.max(0, quarantineMs - elapsedMs(now, quarantine.endsAt));
    return leftMs > 0 ? after(now, leftMs) : askedAt;
  }

  /** Why the reply is no vote, by what is known now; undefined for one that counts. */
  refusalOf(endpoint: Endpoint, reply: IdentifiedReply): BackendError | undefined {
    if (endpoint.duplicateOf !== undefined) return sameServer(endpoint, endpoint.duplicateOf);
    if (isQuarantined(reply) || (this.view.voters & (1 << endpoint.index)) !== 0) return undefined;
    return this.#notAMemberFault(endpoint);
  }

  /** A server extends the locks that it has in its quarantine, too. */
  #mayStillWait({ quarantine }: Endpoint, { kind, identity }: IdentifiedReply): boolean {
    if (quarantine === undefined || (kind !== "extended" && kind !== "recreated")) return false;
    return quarantine.incarnation === identity.incarnation && this.#parts.system.now() < quarantine.endsAt;
  }

  #reportChange(before: Membership | undefined): void {
    const { membership: set, size, quorum } = this.view.quorumConfig;
    if (before === undefined || set === undefined || isSameMembership(before, set)) return;
    const { version } = set;
    this.#parts.reporter.emit("serversChanged", () => ({ servers: size, quorum, version }));
  }

  #reportForeign(): void {
    const { endpoints, reporter } = this.#parts;
    const news = this.view.foreign & ~this.#warned;
    this.#warned = this.view.foreign;
    for (const endpoint of endpoints) {
      if ((news & (1 << endpoint.index)) !== 0) reporter.alert(foreignWarning(endpoint, this.view));
    }
  }

  /** For errors: a client that lists three servers usually believes that it may lose any one of them. */
  listMismatch(): string | undefined {
    return listMismatchText(this.#parts.endpoints, this.view);
  }

  /** Warns once, while locks still work and there is time to act. Warns again only if the two have matched since. */
  reportListMismatch(): void {
    const differs = this.view.listMismatch !== undefined;
    if (differs && !this.#hasReportedListMismatch)
      this.#parts.reporter.alert(`${LIST_WARNING} ${this.listMismatch()}`);
    this.#hasReportedListMismatch = differs;
  }

  #notAMemberFault(endpoint: Endpoint): BackendError {
    const fault = this.#notAMember.get(endpoint) ?? notAMember(endpoint);
    this.#notAMember.set(endpoint, fault);
    return fault;
  }

  failed(endpoint: Endpoint, fault: BackendError): void {
    this.view.failed(endpoint.index);
    // The next server under this address may be another one.
    if (fault.code === "BACKEND_NOT_CONNECTED" && endpoint.identity !== undefined) {
      this.#identify(endpoint, undefined);
    }
    if (fault.code === "BACKEND_METADATA_MISMATCH") this.#mismatches.set(endpoint, fault);
  }

  #identify(endpoint: Endpoint, identity: BackendIdentity | undefined): void {
    const { endpoints } = this.#parts;
    endpoint.identity = identity;
    for (const each of endpoints) {
      each.duplicateOf = endpoints.find(
        (other) =>
          other.index < each.index &&
          other.identity !== undefined &&
          other.identity.serverId === each.identity?.serverId,
      );
    }
  }

  #reportQuarantine(endpoint: Endpoint, { remainingMs, identity }: Quarantined): void {
    if (this.#reported.get(endpoint) === identity.incarnation) return;
    // The quarantine of a new deployment is no news, nor is that of a server that does not decide yet.
    if (this.mayBootstrap || !this.isAsked(endpoint)) return;
    this.#reported.set(endpoint, identity.incarnation);
    this.#parts.reporter.emit("backendQuarantined", () => ({ backend: endpoint.backend.name, remainingMs }));
  }

  /** Tells the set to those of these members that may hear it, each once for all who want it at the same time. */
  async install(bits: number): Promise<void> {
    const { endpoints } = this.#parts;
    const told = endpoints.filter(({ index }) => (bits & this.view.outdated & (1 << index)) !== 0);
    await Promise.all(
      told.flatMap((endpoint) => this.#installing.get(endpoint) ?? this.#installOn(endpoint) ?? []),
    );
  }

  #installOn(endpoint: Endpoint): Promise<unknown> | undefined {
    const { identity, quarantine, index, duplicateOf } = endpoint;
    if (identity === undefined || duplicateOf !== undefined) return undefined;
    // This clock sees a sleep, during which the others may have gone on.
    const now = this.#parts.system.preciseNow();
    const hasWaited = quarantine === undefined || quarantine.endsAt <= now;
    const text = this.view.textFor(index, { hasWaited });
    if (text === undefined) return undefined;
    const telling = this.#ask(endpoint, (session) =>
      session.installMembership(identity.incarnation, text),
    ).finally(() => this.#installing.delete(endpoint));
    this.#installing.set(endpoint, telling);
    return telling;
  }

  /** Asks the listed servers outside the set, which may know a newer one. Resolves to true if the set changed, or a server gained a vote. */
  async askOutside(): Promise<boolean> {
    const { endpoints, system } = this.#parts;
    const { membership: set } = this.quorumConfig;
    const { voters: votes } = this.view;
    const outside = endpoints.filter((endpoint) => !this.isAsked(endpoint));
    const asked = Promise.all(outside.map((endpoint) => this.#ask(endpoint, (session) => session.status())));
    const lateInMs = outside.map((endpoint) => endpoint.suspectInMs(system.now(), false));
    // A later answer helps the next attempt.
    await orTimeout(system, Math.max(0, ...lateInMs), asked);
    return this.quorumConfig.membership?.changeId !== set?.changeId || (this.view.voters & ~votes) !== 0;
  }

  /** Asks a member what it stores, or changes that. Resolves to false after a fault. */
  #ask(
    endpoint: Endpoint,
    call: (session: BackendSession) => Promise<StatusReply>,
    askedAt = this.#parts.system.now(),
  ): Promise<boolean> {
    return new Promise((resolve) => {
      const onReply = (reply: StatusReply): void => {
        this.handleReply(endpoint, askedAt, reply);
        resolve(true);
      };
      endpoint.call(call, onReply, () => resolve(false));
    });
  }

  /** A quarantine that no bootstrap ends: an operator began it, or wants to start the servers. */
  get #mustWait(): boolean {
    const isStrict = this.#parts.resolved.deployment.restartGuard === "strict";
    return this.#parts.endpoints.some(
      ({ quarantine, identity }) =>
        quarantine !== undefined && (isStrict || identity?.membership !== undefined),
    );
  }

  /** True after nothing but empty servers: this locker may start a new deployment. */
  get mayBootstrap(): boolean {
    return (this.view.quorumConfig.membership === undefined || this.view.awaitsPause) && !this.#mustWait;
  }

  /**
   * The set for new servers, if this locker may write it: all are empty, or some have it already, because another
   * start was cut off. Lockers that saw the same memories make the same name. `isOperator`: no quarantine must end first.
   */
  #initialMembership(isOperator: boolean): Membership | undefined {
    const { membership: set } = this.view.quorumConfig;
    if (!(set === undefined ? this.view.areAllEmpty : this.view.isBootstrapping)) return undefined;
    if (this.#mustWait && !isOperator) return undefined;
    const incarnations = this.#parts.endpoints.map(({ identity }) => identity?.incarnation);
    if (incarnations.includes(undefined)) return undefined;
    const ids = this.view.ids.toSorted();
    const first = initialMembership(shortHash(incarnations.sort().join(" ")), {
      ids,
      quorum: this.#parts.quorum,
    });
    return set === undefined || set.deploymentId === first.deploymentId ? first : undefined;
  }

  /**
   * Waits for the pause of empty servers, and starts them if all are empty. Resolves when a lock may be tried again;
   * undefined if there is nothing to wait for or to start.
   */
  bootstrap(isOperator = false): Promise<unknown> | undefined {
    const mustPause = this.#bootstrapPauseMs > 0 && this.view.awaitsPause;
    if (!mustPause && this.#initialMembership(isOperator) === undefined) return undefined;
    // One for all calls at the same time.
    this.#bootstrapping ??= this.#bootstrapNow(isOperator).finally(() => (this.#bootstrapping = undefined));
    return this.#bootstrapping;
  }

  /**
   * Writes the first set to all servers that are still empty, in the memory that was seen. It counts only if all of
   * them have it, and so were empty at the same time.
   */
  async #bootstrapNow(isOperator: boolean): Promise<void> {
    const { endpoints, system, closing, resolved } = this.#parts;
    const deadlineMs = answersDeadlineMs(this.#parts, resolved.ttlMs, true);
    // The pause of a server begins when somebody finds it empty.
    void this.askOutside();
    do {
      const ms = this.#pauseMs();
      if (ms > 0) {
        this.#pausedUntil = after(system.now(), ms);
        await sleep(system, ms, closing);
      }
      // A holder may have told one of them its set. The others must stay empty for it, or neither set would have a
      // quorum.
      const askedAt = system.now();
      const looks = endpoints
        .filter(({ index }) => this.view.hasAnswered(index))
        .map((endpoint) => this.#ask(endpoint, (session) => session.status(), askedAt));
      const answered = await orTimeout(system, deadlineMs, Promise.all(looks));
      if (closing.interrupted() || answered?.every(Boolean) !== true) return;
      // The pause begins anew if a server forgot meanwhile.
    } while (this.#pauseMs() > 0);
    const set = this.#initialMembership(isOperator);
    if (set === undefined) return;
    const begun = Promise.all(endpoints.map((endpoint) => this.#begin(endpoint, set)));
    const told = begun.then(() => this.install(this.view.outdated));
    await orTimeout(system, deadlineMs, told);
  }

  /** The rest of the pause. None is needed if another locker has begun. */
  #pauseMs(): number {
    if (this.view.isBootstrapping) return 0;
    return Math.min(this.#bootstrapPauseMs, Math.ceil(this.view.pauseLeftMs(this.#parts.system.now())));
  }

  /** The time without the pause, which is no wait for a lock. */
  waitedMs(since: Instant, until: Instant): number {
    if (this.#pausedUntil === undefined) return elapsedMs(since, until);
    const from = after(this.#pausedUntil, -this.#bootstrapPauseMs);
    const to = Math.min(until, this.#pausedUntil) as Instant;
    return elapsedMs(since, until) - Math.max(0, elapsedMs(latest(since, from), to));
  }

  async #begin(endpoint: Endpoint, set: Membership): Promise<void> {
    const { identity, quarantine, index, backend } = endpoint;
    if (identity === undefined || !this.view.isEmpty(index)) return;
    const text = formatMembership({ ...set, self: this.view.idOf(index) });
    const isBootstrapping = await this.#ask(endpoint, (session) =>
      quarantine === undefined
        ? session.installMembership(identity.incarnation, text)
        : session.endQuarantine(identity.incarnation, { membership: text }),
    );
    if (isBootstrapping) this.#parts.reporter.emit("backendBootstrapped", () => ({ backend: backend.name }));
  }

  /** The reason why this locker may not get any lock, by the last answers. */
  problem(): QuorumLockError | undefined {
    return problemOf(this.#parts.endpoints, this.view, this.#mismatches);
  }

  /** The mismatch of a member that belongs to another deployment; undefined for others. */
  mismatchOf(endpoint: Endpoint): BackendError | undefined {
    return this.#mismatches.get(endpoint);
  }
}

/** Faults of a server that hangs, or is cut off. */
const HANGS: ReadonlySet<BackendErrorCode | undefined> = new Set(["BACKEND_TIMEOUT", "BACKEND_UNRESPONSIVE"]);

function isQuarantined(reply: IdentifiedReply): reply is Quarantined {
  return reply.kind === "quarantined";
}
