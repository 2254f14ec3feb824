/** What must be true of every history. Each property returns a description of each violation. */
import { holdText, type CallRecord, type History, type Hold } from "./history.js";
import {
  FASTEST_CLOCK,
  HOST_FAULTS,
  majority,
  minHoldMsOf,
  PERMITS,
  type Fault,
  type Step,
} from "./scenario.js";
import { timeText } from "./world/world.js";

const DEFAULT_WAIT_MS = 40_000;

export const PROPERTIES = {
  /** Two leases on a key are never valid at once. Only readers share a key. */
  "a lock has one holder"(history) {
    const { holds } = history;
    const overlaps = pairsOf(holds).filter(
      ([first, second]) =>
        first.key === second.key &&
        (first.token !== undefined || second.token !== undefined) &&
        second.fromMs < Math.min(first.untilMs, second.untilMs) &&
        !wasForceReleased(history, first.key),
    );
    const permits = new Set(holds.map(({ key }) => key).filter((key) => key.startsWith("pool#")));
    return [
      ...overlaps.map(([first, second]) => `${holdText(second)} began during ${holdText(first)}`),
      ...(permits.size > PERMITS ? [`the semaphore has ${permits.size} permits`] : []),
    ];
  },

  /**
   * While a lease is valid, no majority of the servers would grant its key. It takes no rival to show a
   * violation.
   */
  "a lease never outlasts its locks": ({ unprotected }) => unprotected,

  /** A later lease has a higher token than every earlier one on its key, and than every `raiseToken`. */
  "tokens increase"(history) {
    // After data loss, only the clocks keep tokens in order, so tokens that were ahead of the clocks can fall
    // (assumption A4).
    const isAheadOfClocks = (key: string): boolean =>
      made(history, "raiseToken", key) || struck(history, "clock jump");
    const holds = history.holds.filter(
      ({ key, token }) => token !== undefined && !(struck(history, "data loss") && isAheadOfClocks(key)),
    );
    // A forced release can free a key while its winner has yet to hear of its grant.
    const isLater = (second: Hold, first: Hold): boolean =>
      second.call.atMs > first.fromMs ||
      (second.untilMs > second.fromMs && !wasForceReleased(history, first.key));

    const fallen = pairsOf(holds).filter(
      ([first, second]) =>
        first.key === second.key && isLater(second, first) && Number(second.token) <= Number(first.token),
    );
    const belowRaise = holds.filter(({ key, token, call }) =>
      history.raises.some(
        (raise) => raise.key === key && raise.atMs < call.atMs && Number(token) <= raise.token,
      ),
    );
    return [
      ...fallen.map(([first, second]) => `${holdText(second)} came after ${holdText(first)}`),
      ...belowRaise.map((hold) => `${holdText(hold)} is below the raised token`),
    ];
  },

  /** The guard rejects a write exactly if it has accepted one with a higher token. */
  "no stale write is accepted"({ writes }) {
    const highest = new Map<string, number>();
    return writes.flatMap(({ key, token, isAccepted }) => {
      const mark = highest.get(key) ?? 0;
      if (isAccepted) highest.set(key, Math.max(mark, token));
      if (isAccepted === token >= mark) return [];
      return `a write to ${key} with token ${token} was ${isAccepted ? "accepted" : "rejected"} after token ${mark}`;
    });
  },

  /**
   * No call hangs. Once the faults are over, every host can lock, and so can each majority on its own. While
   * only a minority of the servers fails, no call notices, and no renewed lease is lost.
   */
  "a majority is enough to make progress"(history) {
    const { calls, holds } = history;
    const isUnharmed = onlyAMinorityFailed(history);
    // A short TTL may not outlast the wait for a server that hangs.
    const isUnhurried = ({ step }: CallRecord): boolean =>
      isUnharmed &&
      isWork(step) &&
      step.wrongMembership === undefined &&
      !("ttlMs" in step && step.ttlMs !== undefined);
    const failed = calls.filter((call) => {
      if (call.isProbe || call.outcome === "hangs") return call.outcome !== "ok";
      const isUnavailable = call.outcome === "NO_QUORUM" || call.outcome === "QUARANTINED";
      return isUnavailable && isUnhurried(call);
    });
    const lost = holds.filter(({ wasLost, call }) => wasLost === true && isUnhurried(call));
    const refused = calls.filter(
      (call) => call.outcome === "LOCK_HELD" && history.faults.length === 0 && foundNoHolder(history, call),
    );
    return [
      ...refused.map(
        ({ host, step }) =>
          `${host.name}'s ${step.call} was refused, although nobody held its lock at the end of its wait`,
      ),
      ...failed.map(({ host, step, outcome }) => `${host.name}'s ${step.call} has the outcome ${outcome}`),
      ...lost.map((hold) => `${holdText(hold)} was lost`),
    ];
  },

  /**
   * If a lease is valid throughout an `isLocked` or a `getHolder`, the call doesn't say that its key is free,
   * or give another token. It may reject, but `isLocked` doesn't while only a minority of the servers fails.
   */
  "a held lock never shows as free"(history) {
    const isUnharmed = onlyAMinorityFailed(history);
    const wrong = history.answers.flatMap(({ host, key, fromMs, untilMs, outcome, token }) => {
      const hold = history.holds.find(
        (each) => each.key === key && each.fromMs <= fromMs && untilMs < each.untilMs,
      );
      if (hold === undefined || wasForceReleased(history, key)) return [];
      const what = `at ${timeText(untilMs)}, during ${holdText(hold)}, ${host.name} was told`;
      if (outcome === "free") return `${what} that it is free`;
      return token === undefined || token === hold.token ? [] : `${what} of token ${token}`;
    });
    const unanswered = history.answers.filter(
      ({ call, outcome }) => isUnharmed && call === "isLocked" && outcome !== "free" && outcome !== "locked",
    );
    return [
      ...wrong,
      ...unanswered.map(({ host, outcome }) => `${host.name}'s isLocked rejected with ${outcome}`),
    ];
  },

  /** A host with another membership never gets a lock. Unless a fault is in its way, it is told why. */
  "a wrong membership is refused"({ calls, holds, faults }) {
    const untold = calls.filter(
      ({ step, outcome }) =>
        step.wrongMembership !== undefined && faults.length === 0 && outcome !== "DEPLOYMENT_MISMATCH",
    );
    return [
      ...holds
        .filter(({ call }) => call.step.wrongMembership !== undefined)
        .map((hold) => `${holdText(hold)} was granted`),
      ...untold.map(({ host, step, outcome }) => `${host.name}'s ${step.call} has the outcome ${outcome}`),
    ];
  },

  /**
   * Whatever fails, no call with a `minHoldMs` gets a key until the same hold has passed. While only a
   * minority of the servers fails, nor does any other call.
   */
  "a minimum hold is kept"(history) {
    const isUnharmed = onlyAMinorityFailed(history);
    return pairsOf(history.holds)
      .filter(([{ key }]) => !wasForceReleased(history, key))
      .filter(
        ([first, second]) => isUnharmed || minHoldMsOf(first.call.step) === minHoldMsOf(second.call.step),
      )
      .filter(
        ([{ key, call }, second]) =>
          key === second.key && second.fromMs < call.atMs + minHoldMsOf(call.step) / FASTEST_CLOCK ** 2,
      )
      .map(([first, second]) => `${holdText(second)} began during the minimum hold of ${holdText(first)}`);
  },

  /** No call reports its key as held before its wait is over. */
  "a call waits as long as it was asked to"({ calls }) {
    return calls.flatMap(({ step, host, outcome, atMs, endedAtMs = Infinity }) => {
      const { waitMs = DEFAULT_WAIT_MS } = "waitMs" in step ? step : {};
      const tookMs = endedAtMs - atMs;
      if (outcome !== "LOCK_HELD" || !isWork(step) || tookMs >= waitMs / FASTEST_CLOCK) return [];
      return `${host.name}'s ${step.call} was refused after ${tookMs} ms of its ${waitMs}`;
    });
  },

  /**
   * A few seconds after its host can reach the servers again, a released lock is on none of them. Nor is that
   * of a failed attempt.
   */
  "a released lock is soon gone": ({ unwantedLocks }) => unwantedLocks,

  /**
   * When a release reports success, the servers that work could grant the key, even if the holder exits at
   * once.
   */
  "a released key is free for the next caller": (history) =>
    onlyAMinorityFailed(history) ? history.earlyReleases : [],

  /** When a lease ends, its signal aborts, and a call such as `withLock` rejects. */
  "a holder is told of its loss": ({ silentLosses }) => silentLosses,

  /** Every error has a code, none is internal, and a closed locker leaves no timer behind. */
  "nothing unexpected happens": ({ surprises }) => surprises,
} satisfies Record<string, (history: History) => readonly string[]>;

export type Property = keyof typeof PROPERTIES;

export function violationsOf(
  history: History,
): readonly { readonly property: Property; readonly what: string }[] {
  return (Object.keys(PROPERTIES) as Property[]).flatMap((property) =>
    PROPERTIES[property](history).map((what) => ({ property, what })),
  );
}

/** Every pair, in the order of the list. */
function pairsOf<T>(list: readonly T[]): readonly (readonly [T, T])[] {
  return list.flatMap((first, index) => list.slice(index + 1).map((second) => [first, second] as const));
}

function struck({ faults }: History, kind: Fault["fault"]): boolean {
  return faults.some(({ fault }) => fault === kind);
}

function made({ calls }: History, name: Step["call"], key?: string): boolean {
  return calls.some(({ step }) => step.call === name && (!("key" in step) || step.key === key));
}

function wasForceReleased(history: History, key: string): boolean {
  return made(history, "forceRelease", key);
}

/** True if no lease was valid during the last second of the call. */
function foundNoHolder({ holds }: History, { endedAtMs = 0, atMs }: CallRecord): boolean {
  const isBlocking = ({ fromMs, untilMs, releasedAtMs, wasLost, call }: Hold): boolean =>
    // A long lock outlasts the lease that its holder has abandoned.
    fromMs <= endedAtMs + 1_000 &&
    (releasedAtMs === undefined ||
      wasLost === true ||
      Math.max(untilMs, fromMs + minHoldMsOf(call.step)) > endedAtMs - 1_000);
  return endedAtMs - atMs > 1_000 && !holds.some(isBlocking);
}

/** False for the operator's commands, some of which need every server. */
function isWork({ call }: Step): boolean {
  return /^(acquire|with|run)/.test(call);
}

/** True if a majority of the servers and all hosts were left alone, by the faults and by the operator. */
function onlyAMinorityFailed(history: History): boolean {
  const { faults, scenario } = history;
  const hit = new Set(faults.flatMap(({ servers }) => servers));
  return (
    scenario.setUp === undefined &&
    scenario.servers.length - hit.size >= majority(scenario.servers.length) &&
    HOST_FAULTS.every((fault) => !struck(history, fault)) &&
    !history.calls.some(({ step }) => step.call === "quarantine" || step.call === "forceRelease")
  );
}
