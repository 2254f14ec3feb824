/**
 * `locker.admin.bootstrap()` and `quorum-lock init`: sets up new servers without a quarantine.
 *
 * It is an ordinary survey, in which the operator vouches that servers which are all blank are new. So it
 * never ends a quarantine that has begun. But servers that have all restarted are blank too, and a holder
 * that has outlived them would get a rival. So it must not run whenever an application starts.
 */
import { InvalidOptionError, NoQuorumError, type VoteReport } from "../errors/errors.js";
import type { Explanation } from "../errors/explain-outage.js";
import { START_MISSING } from "../errors/remedies.js";
import { optionNames, rejectUnknownOptions } from "../errors/validate.js";
import type { LockerContext } from "../locker/context.js";
import { awaitConnections } from "../locker/query/await-connections.js";
import { availabilityOf, expectedVote, completeVotes } from "../locker/status/availability.js";
import { peekAt, query } from "../locker/query/query.js";
import { throwIfInterrupted, within } from "../locker/time/interruption.js";
import { elapsedMs } from "../protocol/time.js";

/** The result of `locker.admin.bootstrap`. */
export interface BootstrapReport {
  /**
   * - "initialized": the backends were new, and are ready now.
   * - "in-use": some backend was set up already, so no quarantine was skipped.
   * - "recovered": `force` has set up the backends that had no lock data. They grant locks after their
   *   quarantine.
   * - "assumed-new": with `assumeNew`, instead of "in-use". Calls with a minimum hold are no longer refused.
   */
  readonly outcome: "initialized" | "in-use" | "recovered" | "assumed-new";
  /** The names of the backends that had no lock data, and are set up now. */
  readonly initialized: readonly string[];
}

/** Options for `locker.admin.bootstrap`. */
export interface BootstrapOptions {
  /**
   * Sets up the backends that have no lock data, although others don't respond. A quorum must respond, and
   * locking resumes after one quarantine. Make sure that the configured backends are right, because the
   * missing ones can't refuse a wrong configuration. Default false.
   */
  readonly force?: boolean | undefined;
  /**
   * States that the servers have lost no minimum hold, although they have been used already. Calls with a
   * minimum hold then work at once, unless a quarantine is still running. Every backend must respond.
   *
   * Pass it only if you have just created these servers, and never after a restart or a move from other
   * servers. Otherwise a job could run twice, or a lock could have two holders. Default false.
   */
  readonly assumeNew?: boolean | undefined;
}

const OPTIONS = optionNames<BootstrapOptions>({ force: true, assumeNew: true });
const NAME = "(bootstrap)";
const UNCHANGED = "nothing was changed";

/** See `Admin.bootstrap`. @internal */
export async function bootstrapAll(
  context: LockerContext,
  options: BootstrapOptions = {},
): Promise<BootstrapReport> {
  const { force, assumeNew } = checkedOptions(options);
  const { endpoints, servers, system, closing } = context;
  const startedAt = system.now();
  const noQuorum = (headline: string, known?: Partial<Explanation>): NoQuorumError => {
    const expected = completeVotes(
      context,
      endpoints.map((each) => expectedVote(context, each)),
    );
    // Every backend was waited for, so one without a fault has replied.
    const votes = expected.map((each): VoteReport =>
      each.vote === "not-awaited" ? { ...each, vote: "confirmed" } : each,
    );
    const waitedMs = elapsedMs(startedAt, system.now());
    return new NoQuorumError({ key: NAME, votes, waitedMs }, known, headline);
  };
  const throwIfStopped = (): void => {
    throwIfInterrupted(closing, NAME, undefined);
    const problem = servers.problem();
    if (problem !== undefined) throw problem;
  };

  await awaitConnections(context, "all");
  const answers = await Promise.all(endpoints.map((endpoint) => peekAt(context, endpoint)));
  throwIfStopped();
  const replying = endpoints.filter(({ index }) => answers[index]?.kind === "reply");
  const blank = replying.filter((each) => each.server.blank !== undefined);
  const isAnySilent = replying.length < endpoints.length;
  if (replying.length < context.quorum)
    throw noQuorum(`no quorum (${availabilityOf(context).counts}), so ${UNCHANGED}`);
  // The silent server may be the only one that still has a minimum hold, and so shows that the others aren't
  // new.
  if (assumeNew && isAnySilent) throw noQuorum(`${UNCHANGED}, because every backend must reply`);
  if (blank.length === replying.length && isAnySilent && !force)
    throw noQuorum(UNCHANGED, { nextStep: `the others have no lock data, so ${START_MISSING}` });

  await within(system, Infinity, closing, servers.initialize({ force }));
  throwIfStopped();
  const unfinished = (): NoQuorumError => noQuorum("not every backend was set up", { nextStep: "try again" });
  if (blank.some((each) => each.server.blank !== undefined)) throw unfinished();

  const initialized = blank.map(({ backend }) => backend.name);
  if (force && blank.length > 0) return { outcome: "recovered", initialized };
  if (assumeNew && !(await assumeAllIntact(context))) throw unfinished();
  if (blank.length > 0 && endpoints.every((each) => each.isInService()))
    return { outcome: "initialized", initialized };
  return { outcome: assumeNew ? "assumed-new" : "in-use", initialized };
}

function checkedOptions(options: BootstrapOptions): { readonly force: boolean; readonly assumeNew: boolean } {
  rejectUnknownOptions(options, OPTIONS, "the options of bootstrap");
  const { force = false, assumeNew = false } = options;
  if (typeof force !== "boolean") throw new InvalidOptionError("force", "true or false", force);
  if (typeof assumeNew !== "boolean") throw new InvalidOptionError("assumeNew", "true or false", assumeNew);
  if (force && assumeNew)
    throw new InvalidOptionError(
      "force",
      "false with assumeNew, which needs a reply from every backend",
      force,
    );
  return { force, assumeNew };
}

/** Resolves to false if a server has failed, or has lost data since its last reply. */
async function assumeAllIntact(context: LockerContext): Promise<boolean> {
  const writes = context.endpoints.map(async (endpoint) => {
    const incarnation = endpoint.server.identity?.incarnation;
    if (incarnation === undefined) return false;
    const answer = await query(context, endpoint, (session, requester) =>
      session.assumeIntact(incarnation, requester),
    );
    return answer.kind === "reply" && answer.reply;
  });
  return (await Promise.all(writes)).every(Boolean);
}
