import type { KeySighting } from "../../../../src/core/protocol/key-status.js";

/** One letter per backend: an owner, "." for no lock, "q" for no lock in quarantine, and "?" for no reply. */
export function sightingOf(letter: string): KeySighting {
  if (letter === "?") return { kind: "fault" };
  if (letter === "." || letter === "q") return { kind: "free", counter: 0n, doubtful: letter === "q" };
  return { kind: "locked", owner: letter, fence: 1n, counter: 1n, remainingMs: 100, doubtful: false };
}

/** A lock of the owner "a". */
export function lockOf(fence: bigint, counter: bigint, remainingMs: number): KeySighting {
  return { kind: "locked", owner: "a", fence, counter, remainingMs, doubtful: false };
}
