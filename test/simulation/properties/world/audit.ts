/**
 * Looks at the servers behind the hosts' backs. A bug rarely gives a lock two holders, because that also
 * takes a silent holder and a rival that asks the right servers at the right time. The audit assumes the
 * worst of both.
 */
import { ownerHash } from "../../../../src/core/locker/report/events.js";
import type { BackendSession, Deployment } from "../../../../src/core/store/backend.js";
import { holdText, isCalm, type Hold } from "../history.js";
import { FASTEST_CLOCK, majority, minHoldMsOf } from "../scenario.js";
import { CONNECTION_MS, timeText, type World } from "./world.js";

/** How long a host may take to release its locks once nothing is in its way. */
export const SOON_MS = 8_000;
const INTERVAL_MS = 500;
const ROUNDING_MS = 1;

export class Audit {
  readonly #world: World;
  readonly #deployment: Deployment;

  constructor(world: World, deployment: Deployment) {
    this.#world = world;
    this.#deployment = deployment;
    world.onReleased = (holder) => void this.#checkRelease(holder);
  }

  /** Repeats {@link check} for as long as the lease is valid. */
  async watch(hold: Hold): Promise<void> {
    const { kernel } = this.#world;
    if (await this.check(hold)) kernel.plan(kernel.nowMs + INTERVAL_MS, () => this.watch(hold));
  }

  /**
   * Every quorum must include a server that would refuse the lease's key until the lease ends.
   * Resolves to true if the lease is valid, and that is so.
   */
  async check(hold: Hold): Promise<boolean> {
    const { kernel, history, servers } = this.#world;
    if (hold.ownerHash === undefined || hold.untilMs <= kernel.nowMs || wasForced(this.#world, hold.key))
      return false;

    const refusesMs = await Promise.all(servers.map(({ index }) => this.#refusesForMs(index, hold)));
    const leftMs = hold.untilMs - kernel.nowMs;
    const willing = servers.filter(({ index }) => (refusesMs[index] ?? 0) + ROUNDING_MS < leftMs);
    if (willing.length < majority(servers.length)) return true;

    const freeAtMs = kernel.nowMs + Math.max(...willing.map(({ index }) => refusesMs[index] ?? 0));
    const names = willing.map(({ name }) => name).join(" and ");
    history.unprotected.push(
      `${holdText(hold)} is valid until ${timeText(hold.untilMs)}, but ${names} would grant its key from ${timeText(freeAtMs)}`,
    );
    return false;
  }

  /** A majority must lack the lock, not counting the servers that have been down since before the release. */
  async #checkRelease(holder: string): Promise<void> {
    const { history, servers, nowMs } = this.#world;
    const hold = history.holds.find((each) => each.ownerHash === holder);
    if (hold?.releasedAtMs === undefined) return;

    const { key, releasedAtMs } = hold;
    if (releasedAtMs < hold.fromMs + minHoldMsOf(hold.call.step) * FASTEST_CLOCK) return;

    const down = history.faults
      .filter(({ fault }) => fault === "crash" || fault === "data loss" || fault === "freeze")
      .filter(({ fromMs, untilMs }) => fromMs <= releasedAtMs && nowMs < untilMs)
      .flatMap((fault) => fault.servers);
    // A second, shorter crash brings a server back before its first fault was due to end.
    const up = servers.filter((each) => !down.includes(each.index) || (each.isUp() && !each.isFrozen()));
    const records = await Promise.all(up.map(({ index }) => this.#session(index).inspect(key)));
    const free = records.filter(({ lock }) => lock === undefined || ownerHash(lock.owner) !== holder);
    if (free.length >= majority(servers.length)) return;

    history.earlyReleases.push(
      `${holdText(hold)} was "released" at ${timeText(nowMs)}, when only ${free.length} of the running servers lacked its lock`,
    );
  }

  /** Soon after `atMs`, no running host may have locks on the servers that it doesn't want. */
  lookForUnwantedLocks(atMs: number): void {
    const { kernel, history, servers } = this.#world;
    kernel.plan(atMs + SOON_MS, async () => {
      if (!isCalm(history, atMs + ROUNDING_MS, kernel.nowMs)) return;
      for (const { index, name } of servers.filter((server) => !this.#mayHaveHadStragglers(server.index))) {
        const session = this.#session(index);
        for (const key of (await session.list({ prefix: "", cursor: undefined, pageSize: 100 })).keys) {
          const { lock } = await session.inspect(key);
          if (lock === undefined || !this.#isUnwanted(lock.owner, atMs)) continue;
          if (this.#mayHaveArrivedAfterDetach(lock.owner, index)) continue;
          history.unwantedLocks.push(
            `${name} still has ${lock.owner}'s lock on ${key} at ${timeText(kernel.nowMs)}`,
          );
        }
      }
    });
  }

  /**
   * An acquire that its host has long given up can still be executed after the last release. A frozen server
   * has it in a buffer, or a partition delivers it late. Releases are only retried for twice the TTL. Its
   * lock then has to expire.
   */
  #mayHaveHadStragglers(index: number): boolean {
    return this.#world.history.faults
      .filter(({ fault }) => fault === "freeze" || fault === "partition")
      .some(({ servers, fromMs, untilMs }) => servers.includes(index) && untilMs - fromMs >= CONNECTION_MS);
  }

  /**
   * A holder that has detached its lock never learns of the release, so it can't undo a request that a fault
   * has delayed past it.
   */
  #mayHaveArrivedAfterDetach(owner: string, index: number): boolean {
    const { holds, faults } = this.#world.history;
    const hold = holds.find((each) => each.ownerHash === ownerHash(owner));
    if (hold?.call.continuesOn === undefined) return false;

    const { releasedAtMs = Infinity, call } = hold;
    return faults
      .filter(({ fromMs, untilMs }) => fromMs < releasedAtMs && untilMs > call.atMs)
      .some(({ fault, servers }) =>
        fault === "freeze" || fault === "partition"
          ? servers.includes(index)
          : fault === "pause" || fault === "suspend",
      );
  }

  #isUnwanted(owner: string, sinceMs: number): boolean {
    const { history, hosts } = this.#world;
    const hash = ownerHash(owner);
    const hold = history.holds.find((each) => each.ownerHash === hash);
    const host = hold?.call.continuesOn ?? hosts.find(({ name }) => owner.startsWith(`${name}-`));
    if (host?.endsAtMs !== Infinity) return false;
    if (hold !== undefined) {
      const holdEndsAtMs = hold.fromMs + minHoldMsOf(hold.call.step) * FASTEST_CLOCK;
      return Math.max(hold.releasedAtMs ?? Infinity, holdEndsAtMs) <= sinceMs;
    }

    // It belongs to an attempt that failed, or to a recipe.
    const calls = history.calls.filter((call) => call.host === host);
    return calls.every(({ endedAtMs = Infinity }) => endedAtMs <= sinceMs);
  }

  /** In true time. A blank server starts a quarantine when it is set up. */
  async #refusesForMs(index: number, { key, ownerHash: holder }: Hold): Promise<number> {
    const session = this.#session(index);
    const [status, { lock }] = await Promise.all([session.peek(), session.inspect(key)]);
    if (status.kind === "blank") return Infinity;

    const lockedMs = lock !== undefined && ownerHash(lock.owner) === holder ? lock.remainingMs : 0;
    const ownMs = Math.max(lockedMs, status.kind === "quarantined" ? status.remainingMs : 0);
    return ownMs / (1 + (this.#world.history.scenario.servers[index]?.driftPpm ?? 0) / 1e6);
  }

  #session(index: number): BackendSession {
    return this.#world.servers[index]?.inspector(this.#deployment) as BackendSession;
  }
}

function wasForced({ history }: World, key: string): boolean {
  return history.calls.some(({ step }) => step.call === "forceRelease" && step.key === key);
}
