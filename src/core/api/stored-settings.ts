/**
 * Fails the start of a process whose membership differs from the one that the servers store.
 *
 * Suppose a release changes `maxValidityMs`. If its processes started normally, a rolling update would go on
 * to stop all the old ones. From then on no lock would be granted.
 */
import { DeploymentMismatchError } from "../errors/errors.js";
import type { ResolvedOptions } from "../options/locker.js";
import type { System } from "../protocol/time.js";
import { LockerContext } from "../locker/context.js";
import { DECIDED } from "../locker/endpoint/round.js";
import { orTimeout } from "../locker/time/interruption.js";
import { peekAt, type Answer } from "../locker/query/query.js";
import { readRound } from "../locker/query/read-round.js";
import type { PeekReply } from "../store/backend.js";

/** How long servers that don't respond may delay a start. They never fail it. */
const MAX_START_DELAY_MS = 4_000;

/**
 * Asks the servers for their memberships, and changes nothing on them. Rejects with `DEPLOYMENT_MISMATCH`.
 *
 * It has a context of its own, which reports nothing. A locker reports each fault only once, and the
 * application can't have added its listeners yet.
 */
export async function rejectOtherSettings(resolved: ResolvedOptions, system: System): Promise<void> {
  const context = new LockerContext({ ...resolved, logger: undefined }, { system });
  try {
    await orTimeout(system, MAX_START_DELAY_MS, peekUntilQuorum(context));
    const problem = context.servers.problem();
    if (problem instanceof DeploymentMismatchError) throw problem;
  } finally {
    context.closing.interrupt();
    // Closing waits for requests in flight, and a server that hangs must not delay the start any further.
    for (const endpoint of context.endpoints) void endpoint.close();
  }
}

/**
 * Resolves when a quorum has our membership, when any server has another, or when all have replied or failed.
 */
function peekUntilQuorum(context: LockerContext): Promise<unknown> {
  return readRound<Answer<PeekReply>>(context, {
    async read(endpoint) {
      endpoint.connect();
      await endpoint.pendingDial()?.ended;
      return peekAt(context, endpoint);
    },
    patienceMs(answers) {
      const accepted = answers.filter((each) => each?.kind === "reply" && each.reply.kind !== "blank");
      return accepted.length >= context.quorum || context.servers.seesOtherMembership ? DECIDED : Infinity;
    },
    // A peek rejects only once the context is closed.
  }).catch(() => undefined);
}
