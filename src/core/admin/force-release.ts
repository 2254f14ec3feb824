/**
 * Deletes the lock of another process. It first finds out whose lock is meant, and each backend then compares
 * the owner in the same atomic step that deletes the lock. Otherwise, if the stuck holder ended in the
 * meantime, its healthy successor would lose the lock, and a third process could start beside it.
 *
 * Owners are compared rather than tokens, because one lock has a different fence on each backend.
 */
import { InvalidOptionError, type BackendError } from "../errors/errors.js";
import { formatKey } from "../errors/format.js";
import { optionNames, rejectUnknownOptions } from "../errors/validate.js";
import type { LockerContext } from "../locker/context.js";
import { ownerHash } from "../locker/report/events.js";
import { checkToken } from "../options/checks.js";
import { changeEverywhere, readOwnServers, requireQuorum } from "./change-everywhere.js";
import { inspectKeys, type BackendView, type KeyReport } from "./inspect.js";

/** Options for {@link Admin.forceRelease}. With both, a lock must match both. */
export interface ForceReleaseOptions {
  /** Only release the lock with this fencing token. Default: any token. */
  readonly token?: number | bigint | string | undefined;
  /**
   * Only release the lock in this report of {@link Admin.inspect} or {@link Admin.list}. That also works for
   * a lock whose token is unknown. Default: the call reads the key itself.
   */
  readonly shown?: KeyReport | undefined;
}

/**
 * The result on one backend. "nothing-there": it has no lock, or one that wasn't meant. After a fault, the
 * outcome is unknown unless the error code says otherwise.
 */
export type ForcedRelease =
  | { readonly backend: string; readonly outcome: "released" | "nothing-there" }
  | { readonly backend: string; readonly outcome: "fault"; readonly error: BackendError };

/** The result of a forced release. */
export interface ForceReleaseReport {
  readonly key: string;
  /** True if any backend has deleted the lock. If not, the key is free or has another holder. */
  readonly released: boolean;
  readonly backends: readonly ForcedRelease[];
}

type Lock = Extract<BackendView, { readonly kind: "locked" }>;

const OPTIONS = optionNames<ForceReleaseOptions>({ token: true, shown: true });

/** @internal */
export async function forceRelease(
  context: LockerContext,
  key: string,
  options: ForceReleaseOptions,
): Promise<ForceReleaseReport> {
  const { token, shown } = checked(key, options);
  const [read] = (await readOwnServers(context, () => inspectKeys(context, [key], new Map()))) as [KeyReport];
  const targets = targetsIn(shown ?? read, token);

  const changes = await changeEverywhere(
    context,
    (session, requester) => session.forceRelease(key, (owner) => targets.has(ownerHash(owner)), requester),
    (answer, { index }) => {
      // If A and B failed the read, they may have a holder that we know nothing about. Counting their replies
      // would report a held key as having nothing to release.
      const view = read.backends[index];
      return answer.kind === "reply" && !answer.reply && view?.kind === "fault" ? view : answer;
    },
  );
  const votes = changes.map(({ vote }) => vote);
  const released = changes.some(({ answer }) => answer.kind === "reply" && answer.reply);
  context.reporter.emit("forceReleased", () => ({ key, released, votes }));
  const nextStep = "the lock may remain on the other backends, so retry once they respond";
  requireQuorum(context, { key, votes }, nextStep);

  const backends = changes.map(({ answer, vote: { backend } }): ForcedRelease => {
    if (answer.kind === "fault") return { backend, outcome: "fault", error: answer.error };
    return { backend, outcome: answer.reply ? "released" : "nothing-there" };
  });
  return { key, released, backends };
}

function checked(
  key: string,
  options: ForceReleaseOptions,
): { readonly token: number | undefined; readonly shown: KeyReport | undefined } {
  rejectUnknownOptions(options, OPTIONS, "the forceRelease options");
  const { token, shown } = options;
  if (shown !== undefined && (shown.key !== key || !Array.isArray(shown.backends))) {
    throw new InvalidOptionError("shown", `a report on ${formatKey(key)} from inspect() or list()`, shown);
  }
  return { token: token === undefined ? undefined : checkToken("token", token), shown };
}

/**
 * The hashes of the owners to release: the holder, or else every owner in the report.
 *
 * A lock beside the holder's is left alone. It can't block a quorum, and it may be the successor's: if C is
 * read a moment after A and B, the key may have changed hands in between.
 */
function targetsIn(report: KeyReport, token: number | undefined): ReadonlySet<string> {
  const all = report.backends.filter((view) => view.kind === "locked");
  const held = all.filter(({ role }) => role === "holder");
  const locks = held.length > 0 ? held : all;
  const owners = locks.map((lock) => lock.ownerHash);
  if (token === undefined || token === report.token) return new Set(owners);

  const locksOf = (owner: string): readonly Lock[] => locks.filter((lock) => lock.ownerHash === owner);
  return new Set(owners.filter((owner) => hasToken(locksOf(owner), token)));
}

/**
 * Recognizes an owner's token where `inspect` can't. If the backend that granted the token is down, the
 * others have it as their counter. If the counters were raised manually, it is still the highest fence.
 *
 * A single fence proves nothing: if C missed the holder of token 7, it may grant 7 to the next holder. But
 * that holder has a higher fence somewhere in any quorum, and has raised the counter of C.
 */
function hasToken(locks: readonly Lock[], token: number): boolean {
  const highest = (field: "fence" | "counter"): number => Math.max(...locks.map((lock) => lock[field]));
  const isQuorum = locks.some(({ role }) => role === "holder");
  return highest("counter") === token || (isQuorum && highest("fence") === token);
}
