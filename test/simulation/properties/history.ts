/** What the hosts saw and did in one scenario. All times are true time, which no host can read. */
import type { Fault, Scenario, Step } from "./scenario.js";

export interface History {
  readonly scenario: Scenario;
  readonly calls: CallRecord[];
  readonly holds: Hold[];
  readonly writes: Write[];
  /** The calls of `raiseToken` that succeeded. */
  readonly raises: { readonly key: string; readonly token: number; readonly atMs: number }[];
  readonly answers: Answer[];
  readonly faults: StruckFault[];
  /**
   * Valid leases whose key some majority of the servers would have granted before their end. See
   * `world/audit.ts`.
   */
  readonly unprotected: string[];
  /**
   * Locks that were still on a server, although nobody wanted them and their host could have released them.
   */
  readonly unwantedLocks: string[];
  /** Releases that reported success while the next caller could not have had the key. */
  readonly earlyReleases: string[];
  /** Leases that ended without their holder being told. */
  readonly silentLosses: string[];
  /** Errors without a code, internal errors, and timers that outlive their locker. */
  readonly surprises: string[];
  readonly log: string[];
  /** How many requests the steps sent. */
  requests: number;
}

export interface HostRecord {
  readonly name: string;
  /** When it was killed, or when its drain runs out. */
  endsAtMs: number;
}

export interface CallRecord {
  readonly step: Step;
  readonly host: HostRecord;
  readonly atMs: number;
  /** It was made after all faults had ended, to see whether the deployment has recovered. */
  readonly isProbe: boolean;
  /** "ok", "hangs", or the code of the error. Undefined if its host ended first. */
  outcome?: string;
  endedAtMs?: number;
  /** The host that releases its detached lock. */
  continuesOn?: HostRecord;
}

/** A time during which a host believes that it holds a key. */
export interface Hold {
  readonly call: CallRecord;
  readonly key: string;
  /** Readers have none, and share their key. */
  readonly token: number | undefined;
  /** Identifies its lock on the servers. Read/write locks don't show it. */
  readonly ownerHash: string | undefined;
  readonly fromMs: number;
  /** The latest end that `remainingMs` has promised, or the release if that came first. */
  untilMs: number;
  releasedAtMs?: number;
  wasLost?: boolean;
}

/** What one call of `isLocked` or `getHolder` said. */
interface Answer {
  readonly call: "isLocked" | "getHolder";
  readonly host: HostRecord;
  readonly key: string;
  readonly fromMs: number;
  readonly untilMs: number;
  /** "locked", "free", or the code of the error. */
  readonly outcome: string;
  readonly token: number | undefined;
}

interface Write {
  readonly key: string;
  readonly token: number;
  readonly isAccepted: boolean;
}

export interface StruckFault extends Fault {
  readonly servers: readonly number[];
  readonly fromMs: number;
  readonly untilMs: number;
}

export function emptyHistory(scenario: Scenario): History {
  return {
    scenario,
    calls: [],
    holds: [],
    writes: [],
    raises: [],
    answers: [],
    faults: [],
    unprotected: [],
    unwantedLocks: [],
    earlyReleases: [],
    silentLosses: [],
    surprises: [],
    log: [],
    requests: 0,
  };
}

export function holdText({ call, key, token }: Hold): string {
  return `${call.host.name}'s lease on ${key}${token === undefined ? "" : ` (token ${token})`}`;
}

/** True if no fault was in effect at any time in between. A drain breaks nothing until it ends. */
export function isCalm({ faults }: History, fromMs: number, untilMs: number): boolean {
  return faults.every((each) => each.fault === "drain" || each.untilMs < fromMs || each.fromMs > untilMs);
}
