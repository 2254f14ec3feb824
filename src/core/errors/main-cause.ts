/**
 * Picks the one cause of an outage that a message names, and what to do about it. Every backend's own part is
 * in the votes.
 *
 * The main cause is the one that an operator can act on. If A is quarantined and B hangs, it is B, because
 * the quarantine ends by itself.
 */
import type { BackendFault, VoteReport } from "./details.js";
import { formatList, formatMs } from "./format.js";
import { LEAVE_CACHE, needsOperator, specificRemedy, UNREACHABLE } from "./remedies.js";

/** The two parts of a message. Neither ends with a period. */
export interface Explanation {
  readonly cause: string;
  readonly nextStep: string;
}

const RUN_CHECK = "run quorum-lock check";

/**
 * `known` is what the failed call knows beyond the votes. A next step without a cause only replaces general
 * advice, because it doesn't help to retry or to start a server if the password is wrong.
 */
export function explainFailure(votes: readonly VoteReport[], known: Partial<Explanation> = {}): Explanation {
  const hasBetterAdvice = known.cause === undefined && votes.some(hasKnownFix);
  return { ...mainCause(votes), ...(!hasBetterAdvice && known) };
}

export function mainCause(votes: readonly VoteReport[]): Explanation {
  const tooFew = { cause: "too few backends responded", nextStep: RUN_CHECK };
  return actionableCause(votes) ?? (votes.some(isWaiting) ? quarantineCause(votes, undefined) : tooFew);
}

/** Such as `no quorum for lock "a": etcd did not respond in time. Check that the server is running`. */
export function explained(headline: string, { cause, nextStep }: Explanation): string {
  return `${headline}: ${cause}. ${nextStep.charAt(0).toUpperCase()}${nextStep.slice(1)}`;
}

/** Undefined if nothing is wrong that wouldn't pass by itself. */
export function actionableCause(votes: readonly VoteReport[]): Explanation | undefined {
  const failed = votes
    .filter(({ vote }) => vote === "fault" || vote === "no-answer")
    .sort((a, b) => rankOf(a) - rankOf(b));
  const [main] = failed;
  const evicting = votes.filter(({ cause }) => cause === "eviction");

  // A server that evicts keys is quarantined again and again.
  if (evicting.length > 0 && main?.error === undefined)
    return { cause: `${namesOf(evicting)} ran out of memory and evicted keys`, nextStep: LEAVE_CACHE };
  if (main === undefined) return undefined;
  // That is this process's own limit, so no backend is to blame.
  if (main.error?.code === "BACKEND_NOT_SENT")
    return { cause: main.error.detail, nextStep: "request fewer locks at once" };

  // Only name the backends to which the next step applies.
  const nextStep = nextStepFor(main);
  const alike = failed.filter((each) => nextStepFor(each) === nextStep);
  const same = alike.filter((each) => detailOf(each) === detailOf(main));
  const others = alike.filter((each) => !same.includes(each));

  const detail = detailOf(main);
  const what = detail === undefined ? "did not respond in time" : `failed (${detail})`;
  const also = others.length === 0 ? "" : `, and so did ${namesOf(others)}`;
  return { cause: `${namesOf(same)} ${what}${also}`, nextStep };
}

export function quarantineCause(votes: readonly VoteReport[], remainingMs: number | undefined): Explanation {
  const who = namesOf(votes.filter(isWaiting)) || "a backend";
  const when = remainingMs === undefined ? "after the quarantine" : `in ${formatMs(remainingMs)}`;
  return {
    cause: `${who} may have lost locks in a restart or a change of servers`,
    nextStep: `locking resumes ${when}`,
  };
}

/** True if we know more about a fault's fix than that its server should be running. */
function hasKnownFix({ error }: VoteReport): boolean {
  if (error === undefined || isSilence(error)) return false;
  return needsOperator(error.code) || specificRemedy(error) !== undefined || error.statement !== undefined;
}

/** True if the fault only says that we stopped waiting. The server may be down, or merely far away. */
export function isSilence({ code, cause }: BackendFault): boolean {
  // If the network or the server has said anything, that is the cause.
  if (cause !== undefined) return false;
  return code === "BACKEND_NOT_CONNECTED" || code === "BACKEND_TIMEOUT" || code === "BACKEND_UNRESPONSIVE";
}

/** The more a failure says about its fix, the lower its rank. */
function rankOf(vote: VoteReport): number {
  const { error } = vote;
  if (error?.code === "BACKEND_NOT_SENT") return 3;
  if (error === undefined || isSilence(error)) return 2;
  return hasKnownFix(vote) ? 0 : 1;
}

/** Undefined for an ordinary timeout, whose detail adds nothing. */
function detailOf({ error }: VoteReport): string | undefined {
  const isTimeout = error?.code === "BACKEND_TIMEOUT" || error?.code === "BACKEND_UNRESPONSIVE";
  return isTimeout && specificRemedy(error) === undefined ? undefined : error?.detail;
}

function nextStepFor({ error }: VoteReport): string {
  if (error === undefined) return UNREACHABLE;
  // The statement comes last, so that the reader can copy it up to the end of the line.
  const toRun = error.statement && `an administrator can run: ${error.statement}`;
  return [error.remedy, toRun].filter(Boolean).join("; ") || RUN_CHECK;
}

function isWaiting({ vote }: VoteReport): boolean {
  return vote === "quarantined" || vote === "blank";
}

function namesOf(votes: readonly VoteReport[]): string {
  return formatList(votes.map(({ backend }) => backend));
}
