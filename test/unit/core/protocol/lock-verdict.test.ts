import { expect, test } from "vitest";
import type { KeySighting } from "../../../../src/core/protocol/key-status.js";
import { lockVerdict } from "../../../../src/core/protocol/lock-verdict.js";
import { majority, withoutSpares } from "../../../../src/core/protocol/quorum.js";

/** One letter per backend: an owner, "." for no lock, "q" for no lock in quarantine, and "?" for no reply. */
function sightingOf(letter: string): KeySighting {
  if (letter === "?") return { kind: "fault" };
  if (letter === "." || letter === "q") return { kind: "free", counter: 0n, doubtful: letter === "q" };
  return { kind: "locked", owner: letter, fence: 1n, counter: 1n, remainingMs: 100, doubtful: false };
}

test.each([
  ["aa?", "held"],
  ["a.?", "presumed"],
  ["a.q", "presumed"],
  ["ab?", "presumed"],
  ["..?", "free"],
  ["a..", "free"],
  ["ab.", "free"],
  ["a??", "unknown"],
  [".q?", "unknown"],
  // Half of the members leave nobody a quorum, but only a quorum would show that the membership has changed.
  ["..??", "unknown"],
])("%s is %s", (letters, kind) => {
  const rule = withoutSpares(letters.length, majority(letters.length));
  expect(lockVerdict(letters.split("").map(sightingOf), rule).kind).toBe(kind);
});
