import { expect, test } from "vitest";
import { brokenBy, type Promised } from "../../../../src/core/protocol/assert.js";
import { instant } from "../../../../src/core/protocol/time.js";

const LEASE: Promised = {
  token: 5n,
  fence: 5n,
  quorum: 2,
  size: 3,
  sentAt: instant(10),
  ttlMs: 90,
  validUntil: instant(100),
};

test.each<[string, Partial<Promised>]>([
  ["any two quorums share a server", { size: 4 }],
  ["the token is at least as high as the fence of every vote", { fence: 6n }],
  ["a lease ends before its records do", { validUntil: instant(101) }],
])("a lease is checked for the invariant that %s", (invariant, change) => {
  expect(brokenBy(LEASE)).toBeUndefined();
  expect(brokenBy({ ...LEASE, ...change })).toBe(invariant);
});
