import fc from "fast-check";
import { expect, test } from "vitest";
import { clampProposal, clampToClock } from "../../../../src/core/protocol/token.js";

test("a coarse clock clamps a proposal like the nearest time that it may stand for", () => {
  const ms = fc.nat(3_000);
  const micros = (each: number): bigint => 1000n * BigInt(each);
  fc.assert(
    fc.property(fc.nat(9_000), ms, ms, ms, (proposalMs, atLeastMs, grainMs, skewMs) => {
      const wall = { atLeastMs, atMostMs: atLeastMs + grainMs };
      const nearest = micros(Math.min(Math.max(proposalMs, atLeastMs), wall.atMostMs));
      const [proposal, skew] = [micros(proposalMs), micros(skewMs)];
      expect(clampToClock(proposal, wall, skew)).toBe(clampProposal(proposal, nearest, skew));
    }),
    { numRuns: 2_000 },
  );
});
