import { describe, expect, test } from "vitest";
import {
  extendedUntil,
  extensionVerdict,
  mayHeal,
  type Extension,
  type ExtendVote,
} from "../../../../src/core/protocol/extension.js";
import { instant } from "../../../../src/core/protocol/time.js";

const BEFORE = instant(99);
const END = instant(100);
const ENDS = { validUntil: END, confirmBefore: END };

function extension(n: number, quorum: number, ...votes: readonly ExtendVote[]): Extension {
  return {
    quorum,
    ...ENDS,
    votes: Array.from({ length: n }, (_, i) => votes[i]),
  };
}

describe("an extension", () => {
  test("counts when q backends confirmed it in this round", () => {
    expect(extensionVerdict(extension(3, 2, "extended"), BEFORE)).toBe("pending");
    expect(extensionVerdict(extension(3, 2, "extended", "recreated"), BEFORE)).toBe("extended");
  });

  test("does not count when the old validity has ended, however many confirmed it", () => {
    const all = extension(3, 2, "extended", "extended", "extended");
    expect(extensionVerdict(all, instant(99.999))).toBe("extended");
    expect(extensionVerdict(all, END)).toBe("expired");
    expect(extensionVerdict(extension(3, 2), END)).toBe("expired");
  });

  test("fails when it is confirmed too late, though the lease is still valid", () => {
    const all = { ...extension(3, 2, "extended", "extended"), confirmBefore: instant(50) };
    expect(extensionVerdict(all, instant(49.999))).toBe("extended");
    expect(extensionVerdict(all, instant(50))).toBe("failed");
  });

  test("moves the end of the lease to one validity after it was sent, but never back", () => {
    const bounds = { driftPpm: 0, earlyByMs: 1, grainMs: 1, maxValidityMs: Infinity };
    expect(extendedUntil(END, { sentAt: BEFORE, ttlMs: 52 }, bounds)).toBe(149);
    expect(extendedUntil(END, { sentAt: BEFORE, ttlMs: 2 }, bounds)).toBe(END);
  });

  test("fails when too many backends failed, and the lease goes on", () => {
    expect(extensionVerdict(extension(3, 2, "fault", "quarantined"), BEFORE)).toBe("failed");
    expect(extensionVerdict(extension(3, 2, "fault", "not-owner"), BEFORE)).toBe("failed");
  });

  test("is revoked when more than N - q backends deny it, and not before", () => {
    expect(extensionVerdict(extension(3, 2, "not-owner"), BEFORE)).toBe("pending");
    expect(extensionVerdict(extension(3, 2, "not-owner", "not-owner"), BEFORE)).toBe("revoked");
    expect(extensionVerdict(extension(5, 3, "not-owner", "not-owner", "extended", "extended"), BEFORE)).toBe(
      "pending",
    );
    expect(extensionVerdict(extension(4, 3, "not-owner", "not-owner"), BEFORE)).toBe("revoked");
    expect(extensionVerdict(extension(1, 1, "not-owner"), BEFORE)).toBe("revoked");
  });

  test("reports a revocation even after expiry, because that is more informative", () => {
    expect(extensionVerdict(extension(3, 2, "not-owner", "not-owner"), END)).toBe("revoked");
  });
});

describe("the right to heal", () => {
  const now = instant(1_000);
  const ttlMs = 300;
  const confirmed = (agoMs: number, incarnation = "x") => ({
    expiresBy: instant(now - agoMs + ttlMs),
    incarnation,
  });

  test("is given where the lease was never confirmed", () => {
    expect(mayHeal(undefined, "x", now)).toBe(true);
    expect(mayHeal(undefined, undefined, now)).toBe(true);
  });

  test("is given where the incarnation that confirmed the lease is gone", () => {
    expect(mayHeal(confirmed(1), "y", now)).toBe(true);
    expect(mayHeal(confirmed(1), "x", now)).toBe(false);
    expect(mayHeal(confirmed(1), undefined, now)).toBe(false);
    expect(mayHeal({ ...confirmed(0), incarnation: undefined }, "y", now)).toBe(false);
  });

  test("is given where nothing was confirmed for a whole TTL", () => {
    expect(mayHeal(confirmed(299.9), "x", now)).toBe(false);
    expect(mayHeal(confirmed(300), "x", now)).toBe(true);
    expect(mayHeal(confirmed(301), undefined, now)).toBe(true);
  });
});
