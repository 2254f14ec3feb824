/** What the servers and workers show at one moment. The picture draws it, and the status line sums it up. */
import { isValidAt } from "../../../test/simulation/history.js";
import { missing } from "./account.js";
import type { Client } from "./client.js";
import { votes, type ServerView, type World } from "./world.js";

export interface Status {
  readonly text: string;
  /** No new lock can be granted, or a guarantee is broken. */
  readonly isTrouble: boolean;
}

const LIST = new Intl.ListFormat("en-GB");

/** Only counts what the picture shows. Causes and effects are left to the log. */
export function statusOf(world: World, views: readonly ServerView[]): Status {
  const holding = world.clients.filter((client) => holds(client, world.nowMs())).map(({ letter }) => letter);
  const voting = views.filter(votes).length;
  const lost = missing(world.account);

  const sentences = [
    `${LIST.format(holding) || "Nobody"} ${holding.length > 1 ? "hold" : "holds"} the lock.`,
    `Votes: ${votesText(views)}.`,
    `Servers that can vote: ${voting} of ${views.length}, with ${world.quorum} needed.`,
    ...(lost > 0 ? [`€${lost} is missing.`] : []),
  ];
  return { text: sentences.join(" "), isTrouble: holding.length > 1 || voting < world.quorum || lost > 0 };
}

/** Whether a worker's lock is valid by its own clock. A frozen worker holds its lock, and a dead one doesn't. */
export function holds({ lease }: Client, nowMs: number): boolean {
  return lease !== undefined && isValidAt(lease, nowMs);
}

/** The letter of the worker to which a server says yes. */
export function voteOf(view: ServerView): string | undefined {
  return votes(view) ? view.key.lock?.owner.charAt(0) : undefined;
}

/** Such as "2 for A, 1 for B". */
function votesText(views: readonly ServerView[]): string {
  const all = views.flatMap((view) => voteOf(view) ?? []).sort();
  const counts = [...new Set(all)].map(
    (letter) => `${all.filter((each) => each === letter).length} for ${letter}`,
  );
  return counts.join(", ") || "none";
}
