import { fc } from "../../../support/fast-check.js";
import { describe, expect, test } from "vitest";
import {
  metadataOf,
  metadataWithMembership,
  hasOtherMembership,
  quarantineLeftMs,
  intactForMs,
  longestAttemptMs,
  mayRestoreLocks,
  type MetadataExpectation,
} from "../../../../src/core/protocol/metadata.js";
import {
  isIncarnationOf,
  isRecordOf,
  formatMetadata,
  durabilityOf,
  parseMetadata,
  hasNewerFormat,
  isAfterEviction,
  type Metadata,
} from "../../../../src/core/protocol/metadata-format.js";
import { toStored } from "../../../../src/core/protocol/membership.js";

const FIGURES = { maxValidityMs: 60_000 };
const MEMBERSHIP = {
  id: "1a2b",
  servers: ["a:1/0/ql", "b:1/0/ql", "c:1/0/ql"],
  durable: 0,
  quorum: 2,
  ...FIGURES,
};
const STORED = toStored(MEMBERSHIP);
const EXPECTED: MetadataExpectation = {
  membership: MEMBERSHIP,
  durability: "volatile",
  origin: "run1.hist1",
  quarantineMs: 62_000,
};
const FRESH = { id: "c0ffee", nowMs: 1_000, wallMs: 5_000_000 };

/** The record of a server that has just been set up. */
function justSetUp(expected: MetadataExpectation = EXPECTED, fresh = FRESH): Metadata {
  const blank = metadataOf(undefined, expected, { ...fresh, id: "0" });
  const write = { incarnation: blank.incarnation, membership: STORED, skipsQuarantine: false };
  return metadataWithMembership(blank, write, { expected, fresh }) ?? expect.fail("it has that incarnation");
}

const memberships = fc
  .record({
    id: fc.stringMatching(/^\w[\w.-]{0,9}$/),
    servers: fc.array(fc.stringMatching(/^\w[!-:<-~]{0,20}$/), { maxLength: 5 }),
    durable: fc.nat(31),
    quorum: fc.nat(31),
    maxValidityMs: fc.integer({ min: 50, max: 86_400_000 }),
    initialMembers: fc.array(fc.stringMatching(/^[0-9a-f]{16}$/), { maxLength: 5 }),
    isRetired: fc.boolean(),
  })
  .map((membership) => (membership.isRetired ? { ...membership, initialMembers: [] } : membership));

const records: fc.Arbitrary<Metadata> = fc.record({
  incarnation: fc.stringMatching(/^[vdo]\.[\w.]{0,20}\.[0-9a-f]{4}$/),
  quarantinedUntil: fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  quarantineMs: fc.nat(),
  membership: fc.option(memberships, { nil: undefined }),
  intactSinceMs: fc.option(fc.nat(FRESH.wallMs), { nil: undefined }),
  newerFields: fc.option(fc.stringMatching(/^[\w=.-]{1,9}( [\w=.-]{1,9}){0,3}$/), { nil: undefined }),
});

describe("a metadata record", () => {
  test("survives formatting and parsing", () => {
    fc.assert(
      fc.property(records, (each) => {
        expect(parseMetadata(formatMetadata(each))).toEqual(each);
      }),
    );
  });

  test("passes to a successor with its quarantine and its time of data loss, but only from the predecessor", () => {
    const found = justSetUp();
    const later = { ...FRESH, id: "beef", nowMs: 9_000 };
    const after = (predecessor: string) =>
      metadataOf(found, { ...EXPECTED, origin: "next", predecessor }, later);

    expect(after(EXPECTED.origin)).toEqual({ ...found, incarnation: "v.next.c0ffee" });
    expect(after("other")).toMatchObject({ quarantinedUntil: 71_000 });
  });

  test("belongs to an origin only if its incarnation begins with that origin", () => {
    const origins = ["run.repl", "run.repl.0", "repl", "run.rep", "other"];
    const expected = { ...EXPECTED, origin: "run.repl", losses: 0 };
    const metadata = { ...justSetUp(expected), newerFields: "a.other.b" };
    const own = ["run.repl", "run.repl.0"];
    expect(origins.filter((origin) => isIncarnationOf(origin, metadata.incarnation))).toEqual(own);
    expect(origins.filter((origin) => isRecordOf(origin, formatMetadata(metadata)))).toEqual(own);
  });

  test("keeps the fields of a newer version through a data loss", () => {
    const found = parseMetadata("ql1 v.old.1 0 62000 blank zone=eu-1 42");
    const text = formatMetadata(metadataOf(found, { ...EXPECTED, origin: "new" }, FRESH));
    expect(text).toMatch(/^ql1 v\.new\..* zone=eu-1 42$/);
  });

  test("is never formatted with a shorter quarantine", () => {
    const text = formatMetadata({ ...metadataOf(undefined, EXPECTED, FRESH), quarantinedUntil: 12.25 });
    expect(parseMetadata(text)?.quarantinedUntil).toBe(13);
  });

  test.each([
    "",
    "ql1",
    "ql2 v.x.1 3 2 60000 0 0 -",
    "ql1 v.x.1 0 62000",
    "ql1 v.x.1 0 62000 blanket",
    "ql1 v.x.1 0 62000 id/0/2 a;b;c -",
    "an ql1 v.x.1 0 62000 blank",
  ])("is not read out of %j", (text) => {
    expect(parseMetadata(text)).toBeUndefined();
  });

  test("is created blank if there is none", () => {
    const made = metadataOf(undefined, EXPECTED, FRESH);
    expect(made).toEqual({ incarnation: "v.run1.hist1.c0ffee", quarantinedUntil: 0, quarantineMs: 62_000 });
    expect(metadataOf(made, EXPECTED, { ...FRESH, id: "other", nowMs: 9_999 })).toBe(made);
  });

  test("of another origin passes its membership on to the new record", () => {
    const before = justSetUp({ ...EXPECTED, origin: "run1.hist10" });
    const made = metadataOf(before, EXPECTED, { ...FRESH, id: "beef", nowMs: 5_000 });
    expect(made).toMatchObject({
      incarnation: "v.run1.hist1.beef",
      membership: STORED,
      quarantinedUntil: 67_000,
    });
  });

  test("gets a new incarnation after a loss: at once if in service, otherwise once half the quarantine has passed", () => {
    const before = { ...justSetUp({ ...EXPECTED, losses: 1 }), quarantinedUntil: 0 };
    const made = metadataOf(before, { ...EXPECTED, losses: 2 }, { ...FRESH, id: "beef", nowMs: 5_000 });
    expect(made).toMatchObject({
      incarnation: "v.run1.hist1.2.beef",
      quarantinedUntil: 67_000,
    });
    const more = { ...EXPECTED, losses: 3, hasEvicted: true };
    expect(metadataOf(made, more, { ...FRESH, id: "f00d", nowMs: 35_999 })).toBe(made);
    expect(metadataOf(made, more, { ...FRESH, id: "f00d", nowMs: 36_000 })).toMatchObject({
      incarnation: "v.run1.hist1.3.f00d-evicted",
      quarantinedUntil: 98_000,
    });
  });

  test('is in service at once if data is never lost ("off")', () => {
    const made = justSetUp({ ...EXPECTED, durability: "off", origin: "" });
    expect(made).toMatchObject({ incarnation: "o.c0ffee", quarantinedUntil: 0 });
    expect(metadataOf(made, { ...EXPECTED, durability: "off", origin: "" }, FRESH)).toBe(made);
  });

  test("encodes the declared durability in its first letter", () => {
    for (const durability of ["volatile", "durable", "off"] as const) {
      expect(durabilityOf(metadataOf(undefined, { ...EXPECTED, durability }, FRESH))).toBe(durability);
    }
    const made = metadataOf(undefined, EXPECTED, FRESH);
    expect(durabilityOf({ ...made, incarnation: "x.run1.c0ffee" })).toBeUndefined();
    expect(durabilityOf({ ...made, incarnation: "vx.c0ffee" })).toBeUndefined();
  });

  test.each<Partial<MetadataExpectation>>([
    { durability: "durable" },
    { durability: "off" },
    ...[{ id: "other" }, { servers: ["a"] }, { durable: 1 }, { quorum: 3 }, { maxValidityMs: 1 }].map(
      (other) => ({
        membership: { ...MEMBERSHIP, ...other },
      }),
    ),
  ])("has another membership for a client with %j, who leaves it alone even after a restart", (other) => {
    const made = justSetUp();
    expect(hasOtherMembership(made, { ...EXPECTED, ...other })).toBe(true);
    expect(metadataOf(made, { ...EXPECTED, ...other, origin: "run2" }, FRESH)).toBe(made);
  });

  test("has no other membership for a client that only has other names or clocks, unless it is retired", () => {
    const expected = {
      ...EXPECTED,
      membership: { ...MEMBERSHIP, servers: ["x", "y", "z"] },
      quarantineMs: 1,
    };
    expect(hasOtherMembership(justSetUp(), expected)).toBe(false);
    expect(hasOtherMembership({ ...justSetUp(), membership: { ...STORED, isRetired: true } }, expected)).toBe(
      true,
    );
  });

  test("only accepts a membership for its own incarnation, and then starts another", () => {
    fc.assert(
      fc.property(records, fc.string(), fc.boolean(), (each, other, skipsQuarantine) => {
        const membershipFor = (incarnation: string) =>
          metadataWithMembership(
            each,
            { incarnation, membership: STORED, skipsQuarantine },
            { expected: EXPECTED, fresh: FRESH },
          );
        fc.pre(other !== each.incarnation);
        expect(membershipFor(other)).toBeUndefined();
        expect(membershipFor(each.incarnation)).toEqual({
          incarnation: "v.run1.hist1.c0ffee",
          quarantinedUntil: skipsQuarantine ? 0 : 63_000,
          quarantineMs: 62_000,
          membership: STORED,
          intactSinceMs: skipsQuarantine ? undefined : FRESH.wallMs,
          newerFields: each.newerFields,
        });
      }),
    );
  });

  test("keeps its incarnation through evictions while it is blank, and its membership blames them", () => {
    const evicting = (losses: number) => ({ ...EXPECTED, losses, hasEvicted: true });
    const blank = metadataOf(undefined, evicting(1), FRESH);
    expect(metadataOf(blank, evicting(2), { ...FRESH, id: "beef", nowMs: 900_000 })).toBe(blank);
    expect(isAfterEviction(justSetUp(evicting(2)).incarnation)).toBe(true);
  });
});

describe("a clock that was set back", () => {
  const made = justSetUp(EXPECTED, { ...FRESH, id: "c0ffee", nowMs: 7_200_000 });

  test("caps the quarantine at one full quarantine from now, and leaves the rest of the metadata record alone", () => {
    const capped = metadataOf(made, EXPECTED, {
      id: "beef",
      nowMs: 1_000,
      wallMs: FRESH.wallMs,
    });
    expect(capped).toEqual({ ...made, quarantinedUntil: 63_000 });
    expect(metadataOf(capped, EXPECTED, { ...FRESH, id: "beef", nowMs: 1_000 })).toBe(capped);
  });

  test("also caps it if the backend has evicted more keys since", () => {
    const before = { ...made, incarnation: "v.run1.hist1.1.c0ffee" };
    const capped = metadataOf(
      before,
      { ...EXPECTED, losses: 2, hasEvicted: true },
      { ...FRESH, id: "beef", nowMs: 1_000 },
    );
    expect(capped).toEqual({ ...before, quarantinedUntil: 63_000 });
  });

  test("never shortens a quarantine that ends in time, however its end was rounded", () => {
    const ends = (quarantinedUntil: number): Metadata => ({ ...made, quarantinedUntil });
    expect(metadataOf(ends(63_001), EXPECTED, FRESH).quarantinedUntil).toBe(63_001);
    expect(metadataOf(ends(63_002), EXPECTED, FRESH).quarantinedUntil).toBe(63_000);
    fc.assert(
      fc.property(fc.nat(200_000), fc.nat(200_000), (quarantinedUntil, nowMs) => {
        const found = ends(quarantinedUntil);
        const left = quarantineLeftMs(metadataOf(found, EXPECTED, { ...FRESH, id: "beef", nowMs }), nowMs);
        expect(left).toBeLessThanOrEqual(62_001);
        expect(left).toBeGreaterThanOrEqual(Math.min(62_000, quarantineLeftMs(found, nowMs)));
      }),
    );
  });

  test("does not affect a store that times quarantines itself", () => {
    const expected = { ...EXPECTED, maxQuarantineMs: Number.POSITIVE_INFINITY };
    expect(metadataOf(made, expected, FRESH)).toBe(made);
  });
});

test("a loss that is no eviction is recorded at once, even early in a quarantine", () => {
  const flushing = justSetUp({ ...EXPECTED, losses: 0 });
  expect(metadataOf(flushing, { ...EXPECTED, losses: 7 }, FRESH).incarnation).not.toBe(flushing.incarnation);
});

const IN_SERVICE: Metadata = { ...justSetUp(), incarnation: "v.run1.hist1.0.id", quarantinedUntil: 0 };

test("the length of a quarantine is stored, rounded down", () => {
  expect(parseMetadata(formatMetadata({ ...IN_SERVICE, quarantineMs: 62_000.9 }))?.quarantineMs).toBe(62_000);
});

test.each([
  ["ql1 v.id 0 1 blank", false],
  ["ql1 v.id 0 1 id/0/1/50 a -", false],
  ["ql1 garbage", false],
  ["not ql2 either", false],
  ["ql12 anything", true],
  ["ql1 x.id 0 1 blank", true],
])("the record %j is from a newer version: %s", (text, isNewer) => {
  expect(hasNewerFormat(text)).toBe(isNewer);
});

describe("after a data loss, the record", () => {
  const EVICTED = { ...EXPECTED, losses: 1, hasEvicted: true };

  test("blames an eviction only if the process is the same", () => {
    const blames = (found: Metadata | undefined) =>
      isAfterEviction(metadataOf(found, EVICTED, FRESH).incarnation);
    const ofEarlierProcess = { ...IN_SERVICE, incarnation: "v.run0.hist0.0.id" };
    expect([IN_SERVICE, undefined, ofEarlierProcess].map(blames)).toEqual([true, true, false]);
    expect(isAfterEviction(undefined)).toBe(false);
  });

  test("doesn't take a restart for one more eviction of the same quarantine", () => {
    const found = { ...IN_SERVICE, incarnation: "v.run0.hist0.0.id", quarantinedUntil: 60_000 };
    expect(metadataOf(found, EVICTED, FRESH).quarantinedUntil).toBe(63_000);
  });

  test("is blank if it is missing, even on a server with a predecessor", () => {
    expect(metadataOf(undefined, { ...EXPECTED, predecessor: "run0" }, FRESH).membership).toBeUndefined();
  });
});

test("a quarantined server restores locks once every attempt from before its restart is over", () => {
  expect(longestAttemptMs(60_000)).toBe(2_447);
  const mayAfter = (ageMs: number) =>
    mayRestoreLocks({ quarantineMs: 9_000, remainingMs: 9_000 - ageMs }, FIGURES);
  expect([2_446, 2_447].map(mayAfter)).toEqual([false, true]);
});

describe("the time since which a server has kept its locks", () => {
  const RUNNING = { ...EXPECTED, intactMs: 900_000 };
  const ageOf = (metadata: Metadata | undefined, laterMs = 0): number =>
    intactForMs(metadata ?? expect.fail("no record"), {
      nowMs: FRESH.nowMs + laterMs,
      wallMs: FRESH.wallMs + laterMs,
    });

  test("is its start if it shows no sign of a loss, and otherwise now, while the quarantine always begins now", () => {
    expect([ageOf(justSetUp(RUNNING)), ageOf(justSetUp(), 5)]).toEqual([900_000, 5]);
    expect(justSetUp(RUNNING).quarantinedUntil).toBe(63_000);

    const fromSnapshot = { ...justSetUp(), intactSinceMs: 1 };
    expect(ageOf(metadataOf(fromSnapshot, { ...RUNNING, origin: "run2" }, FRESH))).toBe(900_000);
  });

  test("is now after an operator has replaced the membership, and no later incarnation moves it back", () => {
    const current = justSetUp(RUNNING);
    const write = { incarnation: current.incarnation, membership: STORED, skipsQuarantine: false };
    const changed = metadataWithMembership(current, write, { expected: RUNNING, fresh: FRESH });
    expect([ageOf(changed), ageOf(metadataOf(changed, { ...RUNNING, origin: "other" }, FRESH))]).toEqual([
      0, 0,
    ]);
  });

  test("doesn't exist without a restart guard", () => {
    expect(ageOf(justSetUp({ ...RUNNING, durability: "off" }))).toBe(Infinity);
  });

  test("is the start of the quarantine if an older version has copied the field into a new incarnation", () => {
    const copied = formatMetadata(justSetUp(RUNNING)).replace("c0ffee", "beef");
    expect(copied).toMatch(/ intact=\S*c0ffee\/4100000$/);
    expect(ageOf(parseMetadata(copied), 7)).toBe(7);
    expect(formatMetadata(parseMetadata(copied) as Metadata)).not.toContain("intact=");
  });

  test("starts over if the clock has been set back by more than a quarantine", () => {
    const found = { ...justSetUp(), quarantinedUntil: 0 };
    const after = (backMs: number) =>
      metadataOf(found, EXPECTED, { ...FRESH, wallMs: FRESH.wallMs - backMs });
    expect(after(62_000)).toBe(found);
    expect(after(62_001)).toEqual({ ...found, intactSinceMs: FRESH.wallMs - 62_001 });
  });
});
