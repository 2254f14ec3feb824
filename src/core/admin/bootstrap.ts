/**
 * `locker.admin.bootstrap()` and `quorum-lock init`: stamps new servers without a quarantine.
 *
 * It is an ordinary survey, in which the operator vouches that servers which are all blank are new. So it
 * never ends a quarantine that has begun. But servers that have all restarted are blank too, and a holder
 * that has outlived them would get a rival. So it must not run whenever an application starts.
 */
import { InvalidOptionError, NoQuorumError, type VoteReport } from "../errors/errors.js";
import { FORCE_INIT } from "../errors/remedies.js";
import { optionNames, rejectUnknownOptions } from "../errors/validate.js";
import type { WithSystem, WithSettings, WithReporter, WithLifecycle } from "../locker/parts.js";
import type { WithServers } from "../locker/servers/servers.js";
import { awaitConnections } from "../locker/query/await-connections.js";
import { expectedVote, completeVotes } from "../locker/status/availability.js";
import { peekAt } from "../locker/query/query.js";
import { throwIfInterrupted, within } from "../locker/time/interruption.js";
import { elapsedMs } from "../protocol/time.js";

/** The result of `locker.admin.bootstrap`. */
export interface BootstrapReport {
  /**
   * - "initialized": the backends were new, and vote now.
   * - "in-use": some backend had a stamp already, so no quarantine was skipped.
   * - "recovered": `force` has stamped the blank backends. They vote after their quarantine.
   */
  readonly outcome: "initialized" | "in-use" | "recovered";
  /** The names of the backends that were blank, and have a stamp now. */
  readonly initialized: readonly string[];
}

/** Options for `locker.admin.bootstrap`. */
export interface BootstrapOptions {
  /**
   * Stamps the blank backends although others don't respond. A quorum must respond, and locking resumes after
   * one quarantine. Make sure that the list is right, because the missing backends can't refuse a wrong one.
   * Default false.
   */
  readonly force?: boolean | undefined;
}

const OPTIONS = optionNames<BootstrapOptions>({ force: true });
const NAME = "(bootstrap)";

/** See `Admin.bootstrap`. @internal */
export async function bootstrapAll(
  core: WithSystem & WithSettings & WithReporter & WithLifecycle & WithServers,
  options: BootstrapOptions = {},
): Promise<BootstrapReport> {
  rejectUnknownOptions(options, OPTIONS, "the options of bootstrap");
  const { force = false } = options;
  if (typeof force !== "boolean") throw new InvalidOptionError("force", "true or false", force);

  const { endpoints, servers, system, closing } = core;
  const startedAt = system.now();
  const noQuorum = (nextStep?: string): NoQuorumError => {
    const votes: readonly VoteReport[] = completeVotes(
      core,
      endpoints.map((each) => expectedVote(core, each)),
    );
    const waitedMs = elapsedMs(startedAt, system.now());
    const known = nextStep === undefined ? {} : { nextStep };
    return new NoQuorumError({ key: NAME, votes, waitedMs }, known);
  };
  const throwIfStopped = (): void => {
    throwIfInterrupted(closing, NAME, undefined);
    const problem = servers.problem();
    if (problem !== undefined) throw problem;
  };

  await awaitConnections(core, "all");
  const answers = await Promise.all(endpoints.map((endpoint) => peekAt(core, endpoint)));
  throwIfStopped();
  const replying = endpoints.filter(({ index }) => answers[index]?.kind === "reply");
  const blank = replying.filter((each) => each.server.blank !== undefined);
  if (replying.length < core.quorum) throw noQuorum();
  if (blank.length === replying.length && replying.length < endpoints.length && !force)
    throw noQuorum(`the backends that respond are blank, but the others may not be: ${FORCE_INIT}`);

  await within(system, Infinity, closing, servers.initialize({ force }));
  throwIfStopped();
  if (blank.some((each) => each.server.blank !== undefined))
    throw noQuorum("not every backend was stamped, so try again");

  const initialized = blank.map(({ backend }) => backend.name);
  if (blank.length === 0) return { outcome: "in-use", initialized };
  if (force) return { outcome: "recovered", initialized };
  return { outcome: endpoints.every((each) => each.isInService()) ? "initialized" : "in-use", initialized };
}
