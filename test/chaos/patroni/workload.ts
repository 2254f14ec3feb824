/** Three hosts that lock keys on one backend. The tests in ../clusters use them too. */
import type { AcquireOptions } from "../../../src/index.js";
import { DEFAULTS } from "../../../src/core/options/limits.js";
import type { Kit } from "../../support/kit.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { readHistory, type History } from "../history.js";
import { writePhase } from "../porcupine.js";
import { BUSY_KEY, FREE_KEY_PREFIX, startHost, STEP_MS, type Host } from "./host.js";

export interface WorkloadOptions {
  /** The backend's URL, for the host with this index. */
  readonly urlFor: (host: number) => string;
  /** Where the histories are written. */
  readonly folder: string;
}

export interface Workload {
  /** From now on, all hosts compete for this key, and the winner keeps it for as long as it can. */
  contendFor(key: string, options: AcquireOptions): void;
  /** Waits until the key has been granted this many times in all. */
  untilGranted(key: string, times: number): Promise<void>;
  /** Waits until every host has taken another lock. */
  untilWorking(): Promise<void>;
  /** Waits until each long-held lease has been renewed again, or is lost. */
  untilRenewed(): Promise<void>;
  /** Waits until the key that the hosts take in turns has been granted again. */
  untilHandedOver(): Promise<void>;
  /** Waits until the hosts work, and then stops them. */
  finish(): Promise<Outcome>;
}

export interface Outcome {
  readonly history: History;
  /** For each host, the times at which it got a lock on a free key. */
  readonly grantsMs: readonly (readonly number[])[];
  /** The keys of the leases that were lost. */
  readonly lost: readonly string[];
  readonly quarantines: number;
}

const HOSTS: readonly string[] = ["host-1", "host-2", "host-3"];
const LONG_HELD_KEYS = [...HOSTS, "leader"];
/** A renewal could restore a lost lock before a rival takes it, and so hide the loss. */
export const UNRENEWED = { ttlMs: DEFAULTS.maxValidityMs, keepAlive: false };
/** Enough for a quarantine, and for a lock whose release was lost. */
export const WAITING = { timeoutMs: 90_000, intervalMs: 500 };

/** Resolves once each host holds a lease of its own, and one of them is the leader. */
export async function startWorkload(options: WorkloadOptions, after: Kit["after"]): Promise<Workload> {
  const { urlFor, folder } = options;
  const hosts: Host[] = [];
  for (const [index, name] of HOSTS.entries()) {
    const host = await startHost(name, urlFor(index), folder);
    after(() => host.stop());
    for (const key of [name, "leader"]) host.contendFor(key, { keepAlive: true });
    hosts.push(host);
  }

  function historySoFar(): History {
    const files = hosts.map(({ file }) => file);
    return readHistory(files, { judged: { exclusion: true }, logs: [] });
  }

  function until(what: string, holds: (history: History) => boolean): Promise<void> {
    return waitUntil({ what, ...WAITING }, async () => holds(historySoFar()));
  }

  function untilGranted(key: string, times: number): Promise<void> {
    return until(
      `grant ${times} of ${key}`,
      ({ leases }) => leases.filter((each) => each.key === key).length >= times,
    );
  }

  async function untilWorking(): Promise<void> {
    const sinceMs = performance.now();
    await until("every host takes a lock", (history) =>
      HOSTS.every((host) => freeGrantsMs(history, host).some((atMs) => atMs > sinceMs)),
    );
  }

  for (const key of LONG_HELD_KEYS) await untilGranted(key, 1);
  await untilWorking();

  return {
    contendFor(key, how) {
      for (const host of hosts) host.contendFor(key, how);
    },
    untilGranted,
    untilWorking,
    async untilRenewed() {
      const held = historySoFar().leases.filter(({ key }) => LONG_HELD_KEYS.includes(key));
      for (const before of held) {
        await until(`the lease on ${before.key} is renewed`, ({ leases }) => {
          const now = leases.find(({ lease }) => lease === before.lease) ?? before;
          // The recorded end varies a little even without a renewal.
          return now.signal !== undefined || now.validUntilMs > before.validUntilMs + STEP_MS;
        });
      }
    },
    untilHandedOver() {
      const grants = historySoFar().leases.filter(({ key }) => key === BUSY_KEY);
      return untilGranted(BUSY_KEY, grants.length + 1);
    },
    async finish() {
      await untilWorking();
      await Promise.all(hosts.map((host) => host.stop()));
      const history = historySoFar();
      writePhase(folder, history);
      return {
        history,
        grantsMs: HOSTS.map((host) => freeGrantsMs(history, host)),
        lost: history.leases.filter(({ signal }) => signal !== undefined).map(({ key }) => key),
        quarantines: hosts.reduce((sum, { quarantines }) => sum + quarantines, 0),
      };
    },
  };
}

function freeGrantsMs({ leases }: History, host: string): readonly number[] {
  return leases
    .filter(({ client, key }) => client === host && key.startsWith(FREE_KEY_PREFIX))
    .map(({ acquiredMs }) => acquiredMs);
}

export function longestGapMs(timesMs: readonly number[]): number {
  return Math.max(...timesMs.map((atMs, i) => atMs - (timesMs[i - 1] ?? atMs)));
}
