/**
 * Bootstraps a deployment: writes the initial membership to backends that are all empty.
 *
 * New servers look exactly like servers that have lost their data. Suppose A, B and C all restart while a
 * client holds a lease. If a new client bootstrapped them at once, it would get the same lock. So a bootstrap
 * has three steps:
 *
 * 1. Pause. Meanwhile a lease holder's heartbeat finds the empty servers and installs its membership on them.
 * 2. Ask again, and stop unless all of them are still empty.
 * 3. Write the initial membership to each server, unless that server has restarted since step 2. The
 *    membership only grants locks once all servers store it (`quorumOf`), which shows that they were all
 *    empty at the same time.
 *
 * A holder that is frozen or cut off can't use the pause. So step 3 only ends the servers' quarantines if
 * none of them has just restarted (`mayHaveJustRestarted`). Otherwise they all wait until the latest
 * quarantine has run out: the startup wait.
 */
import type { StartupWait } from "../../errors/details.js";
import type { BackendSession, StatusReply } from "../../store/backend.js";
import { formatMembership, initialMembership, type Membership } from "../../protocol/membership.js";
import { after, elapsedMs, type Instant } from "../../protocol/time.js";
import {
  bootstrapPauseMs,
  isQuarantineBinding,
  latestQuarantineAgeMs,
  mayHaveJustRestarted,
  needsBootstrapPause,
  startupWaitAmong,
  unusedInMs,
} from "../../protocol/bootstrap-pause.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import type { EndpointSet } from "../endpoint/endpoint-set.js";
import { shortHash } from "../short-hash.js";
import { orTimeout, sleep } from "../time/interruption.js";
import type { LockerParts } from "./parts.js";
import type { MembershipView } from "./view.js";

/**
 * The requests that a bootstrap sends through the `MembershipTracker`, so that their replies update the view.
 */
export interface MembershipRequests {
  ask(
    endpoint: Endpoint,
    call: (session: BackendSession) => Promise<StatusReply>,
    askedAt?: Instant,
  ): Promise<boolean>;
  install(wanted: EndpointSet): Promise<void>;
}

export class Bootstrapper {
  readonly #parts: LockerParts;
  readonly #view: MembershipView;
  readonly #requests: MembershipRequests;
  readonly #pauseMs: number;
  /**
   * Under "strict", clients wait for a whole quarantine instead of the pause, so only an operator serves it.
   */
  readonly #operatorPauseMs: number;
  /** Shared by concurrent callers. */
  #running: Promise<unknown> | undefined;

  constructor(parts: LockerParts, view: MembershipView, requests: MembershipRequests) {
    const { deployment } = parts.resolved;
    this.#parts = parts;
    this.#view = view;
    this.#requests = requests;

    const stores = parts.endpoints.map(({ backend }) => backend.capabilities);
    const needsPause = needsBootstrapPause(deployment.restartGuard, stores);
    const pauseMs = needsPause ? bootstrapPauseMs(deployment, parts.clockBounds.driftPpm) : 0;
    const isStrict = deployment.restartGuard === "strict";
    this.#pauseMs = isStrict ? 0 : pauseMs;
    this.#operatorPauseMs = isStrict ? pauseMs : 0;
  }

  /**
   * True if no deployment is known, or only the pause stands in the way, and no quarantine has to run out
   * first.
   */
  get mayBootstrap(): boolean {
    const hasNoDeployment = this.#view.quorumConfig.membership === undefined || this.#view.awaitsPause;
    return hasNoDeployment && !this.#hasBindingQuarantine;
  }

  get #hasBindingQuarantine(): boolean {
    const { restartGuard } = this.#parts.resolved.deployment;
    return this.#parts.endpoints.some(({ quarantine, identity, index }) => {
      if (quarantine === undefined) return false;
      // Suppose a bootstrap has reached A and B, which now wait, and its write to C was lost. If nobody could
      // finish it until the wait was over, and C crashed in the meantime, A and B would never grant a lock.
      const isUnfinished = this.#hasJoinedBootstrap(index);
      return isQuarantineBinding(restartGuard, isUnfinished ? undefined : identity?.membership);
    });
  }

  /** True if the endpoint stores the membership of a bootstrap that is still unfinished. */
  #hasJoinedBootstrap(index: number): boolean {
    return this.#view.isBootstrapping && this.#view.isCurrent(index);
  }

  /**
   * How long ago the startup wait of an unfinished bootstrap began. Infinity if there is none. Any client may
   * finish such a bootstrap by repairing a spare, and may overtake the write that would have made the spare
   * wait.
   */
  unfinishedWaitAgeMs(): number {
    return this.#quarantineAgeMs(({ index }) => this.#hasJoinedBootstrap(index));
  }

  #quarantineAgeMs(counts: (endpoint: Endpoint) => boolean): number {
    const { endpoints, system } = this.#parts;
    const quarantines = endpoints.filter(counts).flatMap(({ quarantine }) => quarantine ?? []);
    return latestQuarantineAgeMs(quarantines, system.now());
  }

  /** A server whose quarantine has run out needs no uptime: the leases that it may have lost have expired. */
  get #hasJustRestarted(): boolean {
    return this.#parts.endpoints.some(
      ({ quarantine, backend, deployment }) =>
        quarantine !== undefined && mayHaveJustRestarted(backend.capabilities, quarantine, deployment),
    );
  }

  /** Defined if the startup wait keeps a quorum from voting, or will once the pause is over. */
  startupWait(): StartupWait | undefined {
    const { endpoints, system, resolved } = this.#parts;
    const areAllNew =
      this.#view.areAllEmpty && endpoints.every(({ identity }) => identity?.membership === undefined);
    const isStrict = resolved.deployment.restartGuard === "strict";
    const willWait = areAllNew && (isStrict || (this.mayBootstrap && this.#hasJustRestarted));
    const now = system.now();
    const waiting = endpoints.flatMap(({ backend, quarantine }) =>
      quarantine !== undefined && now < quarantine.endsAt && (willWait || quarantine.isStartup)
        ? [{ backend: backend.name, leftMs: elapsedMs(now, quarantine.endsAt) }]
        : [],
    );
    return startupWaitAmong(waiting, this.#view.quorumConfig);
  }

  /**
   * Waits out the pause of any empty servers, and bootstraps them if all are empty. Resolves when another
   * attempt is worthwhile. Returns undefined if there is nothing to wait for or to write.
   */
  start(isOperator: boolean): Promise<unknown> | undefined {
    const mustPause = this.#pauseMs > 0 && this.#view.awaitsPause;
    if (!mustPause && this.#initialMembership(isOperator) === undefined) return undefined;

    this.#running ??= this.#run(isOperator).finally(() => (this.#running = undefined));
    return this.#running;
  }

  async #run(isOperator: boolean): Promise<void> {
    const { endpoints, system, closing } = this.#parts;
    const deadlineMs = this.#parts.timeLimitMs(Infinity);

    if (isOperator && this.#operatorPauseMs > 0) await sleep(system, this.#operatorPauseMs, closing);

    // The pause starts over if a server loses its data during it.
    do {
      const pauseMs = this.#pauseLeftMs();
      if (pauseMs > 0) await sleep(system, pauseMs, closing);

      // Suppose a lease holder has repaired A during the pause. If we went on to bootstrap B and C, neither
      // membership would have a quorum.
      const answered = await orTimeout(system, deadlineMs, this.#askAgain());
      if (closing.interrupted() || answered?.every(Boolean) !== true) return;
    } while (this.#pauseLeftMs() > 0);

    const membership = this.#initialMembership(isOperator);
    if (membership === undefined) return;

    // The membership is written now, while all servers respond, even if they have to wait. If that were left
    // until after the wait, one server that had died meanwhile would keep the others from ever starting.
    const mustWait = !isOperator && this.#hasJustRestarted;
    const written = Promise.all(
      endpoints.map((endpoint) => this.#writeTo(endpoint, membership, { mustWait, isOperator })),
    );
    // Once all servers store the membership, a second round of writes marks the bootstrap as complete.
    const completed = written.then(() => this.#requests.install(this.#view.outdated));
    await orTimeout(system, deadlineMs, completed);
  }

  /** Asks every endpoint that has replied before. Resolves to whether each of them replied again. */
  #askAgain(): Promise<boolean[]> {
    const askedAt = this.#parts.system.now();
    const known = this.#parts.endpoints.filter(({ index }) => this.#view.hasAnswered(index));
    return Promise.all(
      known.map((endpoint) => this.#requests.ask(endpoint, (session) => session.status(), askedAt)),
    );
  }

  /**
   * The membership to write, if this locker may write one: all servers are empty, or some already store it
   * because a bootstrap is under way or was interrupted. Under "strict", only an operator may end a
   * quarantine.
   *
   * The deployment id is a hash of the servers' incarnations. So clients that start at the same time write
   * the same membership, instead of each taking some of the servers. And if a server has restarted since an
   * interrupted bootstrap, the ids differ, because the servers are no longer known to have been empty at the
   * same time.
   */
  #initialMembership(isOperator: boolean): Membership | undefined {
    const { membership: current } = this.#view.quorumConfig;
    const isUnused = current === undefined ? this.#view.areAllEmpty : this.#view.isBootstrapping;
    if (!isUnused || (this.#hasBindingQuarantine && !isOperator)) return undefined;

    const incarnations = this.#parts.endpoints.map(({ identity }) => identity?.incarnation);
    if (incarnations.includes(undefined)) return undefined;

    const deploymentId = shortHash(incarnations.sort().join(" "));
    if (current !== undefined && current.deploymentId !== deploymentId) return undefined;
    return initialMembership(deploymentId, { ids: this.#view.ids.toSorted(), quorum: this.#parts.quorum });
  }

  async #writeTo(
    endpoint: Endpoint,
    membership: Membership,
    { mustWait, isOperator }: { readonly mustWait: boolean; readonly isOperator: boolean },
  ): Promise<void> {
    const { identity, quarantine, index, backend } = endpoint;
    // Skip a server that another client, or an interrupted bootstrap, has already written to.
    if (identity === undefined || !this.#view.isEmpty(index)) return;

    const text = formatMembership({ ...membership, self: this.#view.idOf(index) });
    const { incarnation } = identity;
    const startupWait = {
      quarantineAgeMs: this.#quarantineAgeMs((other) => other !== endpoint),
      // A spare shows that clients were here before, so `init` must not skip its wait.
      isStartup: quarantine === undefined ? undefined : (true as const),
    };
    const hasReplied = await this.#requests.ask(endpoint, (session) => {
      if (mustWait) return session.installMembership(incarnation, text, startupWait);
      if (quarantine === undefined) return session.installMembership(incarnation, text);
      return session.endQuarantine(incarnation, { membership: text });
    });
    // `admin.bootstrap` reports its backends itself.
    if (hasReplied && !isOperator)
      this.#parts.reporter.emit("backendBootstrapped", () => ({ backend: backend.name }));
  }

  // The pause

  /** A client that has started to write the membership has already served the pause for everyone. */
  #pauseLeftMs(): number {
    if (this.#view.isBootstrapping) return 0;
    return Math.min(this.#pauseMs, Math.ceil(this.#view.pauseLeftMs(this.#parts.system.now())));
  }

  /** When an empty server starts to count as unused. */
  pauseEndsAt({ quarantine, deployment }: Endpoint, askedAt: Instant): Instant {
    if (quarantine === undefined) return askedAt;

    const now = this.#parts.system.now();
    const quarantineLeftMs = elapsedMs(now, quarantine.endsAt);
    const lengths = { ...deployment, quarantineMs: quarantine.quarantineMs };
    const leftMs = unusedInMs(lengths, { pauseMs: this.#pauseMs, quarantineLeftMs });
    return leftMs > 0 ? after(now, leftMs) : askedAt;
  }
}
