/** How each backend responded, one per line. */
import { messageWithoutBackend, type VoteReport } from "../../../core/errors/errors.js";
import { formatMs } from "../../../core/errors/format.js";

const TEXTS: Readonly<Record<VoteReport["vote"], string>> = {
  granted: "granted",
  held: "held",
  denied: "denied",
  confirmed: "confirmed",
  quarantined: "quarantined",
  blank: "no lock data",
  free: "has no lock",
  fault: "failed",
  "no-answer": "had not responded yet",
  "not-awaited": "was not waited for",
  "not-asked": "was not asked",
};

export function voteLines(votes: readonly VoteReport[]): readonly string[] {
  // The error itself says all there is about a single backend, and about a lost minimum hold.
  const isCovered = votes.length === 1 || votes.some(({ cause }) => cause === "hold");
  return isCovered ? [] : votes.map((vote) => `${vote.backend}: ${voteText(vote)}`);
}

function voteText({ vote, error, remainingMs, cause }: VoteReport): string {
  if (error !== undefined) return messageWithoutBackend(error);
  const remaining = remainingMs === undefined ? "" : ` for another ${formatMs(remainingMs)}`;
  return `${TEXTS[vote]}${remaining}${cause === "eviction" ? " after evicting keys" : ""}`;
}
