import { fc } from "../../../tools/fast-check.js";
import { describe, expect, test } from "vitest";
import {
  isIncarnationOf,
  isRecordOf,
  formatMetadata,
  metadataBootstrapped,
  metadataFits,
  metadataAfterInstall,
  metadataOf,
  metadataAfterUpdate,
  metadataQuarantined,
  durabilityOf,
  parseMetadata,
  quarantineLeftMs,
  hasNewerFormat,
  isAfterEviction,
  longestAttemptMs,
  mayRestoreLocks,
  type Metadata,
  type MetadataExpectation,
} from "../../../../src/core/protocol/metadata.js";
import { forcedMembership, formatMembership } from "../../../../src/core/protocol/membership.js";

const FIGURES = { maxValidityMs: 60_000 };
const NO_MEMBERSHIP = { membership: undefined, pending: undefined, ballot: 0n };
const EXPECTED: MetadataExpectation = {
  ...FIGURES,
  durability: "volatile",
  origin: "run1.hist1",
  quarantineMs: 62_000,
};
const INSTALL = {
  incoming: formatMembership({ ...forcedMembership("new", { ids: ["a"], quorum: 1 }, 0), self: "a" }),
  untilMs: 9_000,
  quarantineMs: 8_000,
};
const FRESH = { id: "c0ffee", nowMs: 1_000 };

const records: fc.Arbitrary<Metadata> = fc.record({
  incarnation: fc.stringMatching(/^[vdo]\.[\w.]{0,20}\.[0-9a-f]{4}$/),
  maxValidityMs: fc.integer({ min: 50, max: 86_400_000 }),
  quarantinedUntil: fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  deploymentBefore: fc.option(fc.stringMatching(/^[0-9a-f]{8}$/), { nil: undefined }),
  isStartup: fc.constantFrom(true as const, undefined),
  membership: fc.option(fc.stringMatching(/^[0-9a-f]{8}\/[0-9a-f]{8}(\.[0-9a-f]{8}){0,4}$/), {
    nil: undefined,
  }),
  pending: fc.option(fc.stringMatching(/^[0-9a-f]{8}$/), { nil: undefined }),
  ballot: fc.bigInt({ min: 0n, max: 2n ** 60n }),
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
    const found = metadataOf(undefined, EXPECTED, FRESH);
    const later = { id: "beef", nowMs: 9_000 };
    const after = (predecessor: string) =>
      metadataOf(found, { ...EXPECTED, origin: "next", predecessor }, later);

    expect(after(EXPECTED.origin)).toEqual({ ...found, incarnation: "v.next.beef" });
    expect(after("other")).toMatchObject({ quarantinedUntil: 71_000 });
  });

  test("belongs to an origin only if its incarnation begins with that origin", () => {
    const origins = ["run.repl", "run.repl.0", "repl", "run.rep", "other"];
    const expected = { ...EXPECTED, origin: "run.repl", losses: 0 };
    const metadata = { ...metadataOf(undefined, expected, FRESH), membership: "a.other.b" };
    const own = ["run.repl", "run.repl.0"];
    expect(origins.filter((origin) => isIncarnationOf(origin, metadata.incarnation))).toEqual(own);
    expect(origins.filter((origin) => isRecordOf(origin, formatMetadata(metadata)))).toEqual(own);
  });

  test("keeps the fields of a newer version through a data loss", () => {
    const found = parseMetadata("ql1 v.old.1 60000 0 - - 0 zone=eu-1 42");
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
    "ql1 v.x.1 60000 0 - -",
    "ql1 v.x.1 60000 0 - - 0more",
    "an ql1 v.x.1 60000 0 - - 0",
  ])("is not read out of %j", (text) => {
    expect(parseMetadata(text)).toBeUndefined();
  });

  test("is created in quarantine and without a membership if there is none", () => {
    const made = metadataOf(undefined, EXPECTED, FRESH);
    expect(made).toEqual({
      incarnation: "v.run1.hist1.c0ffee",
      ...FIGURES,
      quarantinedUntil: 63_000,
      quarantineMs: 62_000,
      ...NO_MEMBERSHIP,
    });
    expect(metadataFits(made, EXPECTED)).toBe(true);
    expect(metadataOf(made, EXPECTED, { id: "other", nowMs: 9_999 })).toBe(made);
  });

  test("of another origin passes its membership on to the new record", () => {
    const before = {
      ...metadataOf(undefined, { ...EXPECTED, origin: "run1.hist10" }, FRESH),
      membership: "set",
    };
    const made = metadataOf(before, EXPECTED, { id: "beef", nowMs: 5_000 });
    expect(made).toMatchObject({
      incarnation: "v.run1.hist1.beef",
      membership: "set",
      quarantinedUntil: 67_000,
    });
  });

  test("gets a new incarnation after a loss: at once if in service, otherwise once half the quarantine has passed", () => {
    const before = { ...metadataOf(undefined, { ...EXPECTED, losses: 1 }, FRESH), quarantinedUntil: 0 };
    const made = metadataOf(before, { ...EXPECTED, losses: 2 }, { id: "beef", nowMs: 5_000 });
    expect(made).toMatchObject({
      incarnation: "v.run1.hist1.2.beef",
      quarantinedUntil: 67_000,
    });
    const more = { ...EXPECTED, losses: 3, hasEvicted: true };
    expect(metadataOf(made, more, { id: "f00d", nowMs: 35_999 })).toBe(made);
    expect(metadataOf(made, more, { id: "f00d", nowMs: 36_000 })).toMatchObject({
      incarnation: "v.run1.hist1.3.f00d-evicted",
      quarantinedUntil: 98_000,
    });
  });

  test('is in service at once if data is never lost ("off")', () => {
    const made = metadataOf(undefined, { ...EXPECTED, durability: "off", origin: "" }, FRESH);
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

  test("rejects clients with other settings or another declared durability", () => {
    const made = metadataOf(undefined, EXPECTED, FRESH);
    for (const other of [
      { ...EXPECTED, durability: "durable" as const },
      { ...EXPECTED, maxValidityMs: 1_000 },
    ]) {
      expect(metadataFits(made, other)).toBe(false);
    }
    expect(metadataFits(made, { ...EXPECTED, origin: "another", quarantineMs: 1 })).toBe(true);
  });

  test("is not rewritten if it is already in service or already has the membership", () => {
    const made = metadataOf(undefined, EXPECTED, FRESH);
    const { incarnation } = made;
    expect(metadataBootstrapped(made, incarnation)).toEqual({ ...made, quarantinedUntil: 0 });
    expect(metadataBootstrapped({ ...made, quarantinedUntil: 0 }, incarnation)).toBeUndefined();
    expect(metadataAfterInstall(made, incarnation, INSTALL)).toEqual({
      ...made,
      membership: INSTALL.incoming,
    });
    expect(
      metadataAfterInstall({ ...made, membership: INSTALL.incoming }, incarnation, INSTALL),
    ).toBeUndefined();
  });

  test("of a reclaimed server stays in quarantine, even if its bootstrap request arrives again", () => {
    const setOf = (name: string, ids: readonly string[]): string =>
      formatMembership({ ...forcedMembership(name, { ids, quorum: ids.length }, 0), version: 2, self: "a" });
    const made = metadataOf(undefined, EXPECTED, FRESH);
    const { incarnation } = made;
    const membership = setOf("old", ["a"]);
    const started = metadataBootstrapped(made, incarnation, membership) ?? made;
    expect(started).toMatchObject({ membership, quarantinedUntil: 0 });
    const reclaimed = metadataAfterInstall(started, incarnation, {
      incoming: setOf("new", ["a", "b"]),
      untilMs: 9_000,
      quarantineMs: 8_000,
    });
    expect(reclaimed?.quarantinedUntil).toBe(9_000);
    expect(metadataBootstrapped(reclaimed ?? made, incarnation, membership)).toBeUndefined();
  });

  test("accepts a bootstrap or a membership only from requests that name its incarnation", () => {
    fc.assert(
      fc.property(records, fc.string(), (each, other) => {
        fc.pre(other !== each.incarnation);
        expect(metadataBootstrapped(each, other)).toBeUndefined();
        expect(metadataAfterInstall(each, other, INSTALL)).toBeUndefined();
        const started = metadataBootstrapped(each, each.incarnation) ?? each;
        expect(started).toEqual({ ...each, quarantinedUntil: 0 });
        expect(
          metadataAfterInstall(each, each.incarnation, INSTALL)?.quarantinedUntil,
        ).toBeGreaterThanOrEqual(each.quarantinedUntil);
      }),
    );
  });

  test("gets a new incarnation when quarantined manually, and no bootstrap ends that quarantine", () => {
    const started = metadataQuarantined({ ...EXPECTED, losses: 3 }, FRESH);
    expect(started).toEqual({
      incarnation: "v.run1.hist1.3.c0ffee",
      ...FIGURES,
      quarantinedUntil: 63_000,
      quarantineMs: 62_000,
      ...NO_MEMBERSHIP,
      membership: "?",
    });
    expect(metadataBootstrapped(started, started.incarnation, INSTALL.incoming)).toBeUndefined();
    expect(metadataAfterInstall(started, started.incarnation, INSTALL)).toEqual({
      ...started,
      membership: INSTALL.incoming,
    });
  });
});

describe("a membership update", () => {
  const metadata: Metadata = { ...metadataOf(undefined, EXPECTED, FRESH), membership: "old", ballot: 7n };
  const expected = { incarnation: metadata.incarnation, membership: "old", pending: undefined };
  const next = { membership: "new", pending: undefined };

  test("is refused once the server has seen a later ballot", () => {
    expect(metadataAfterUpdate(metadata, { ballot: 6n, expected, next })).toEqual({
      result: "preempted",
      next: undefined,
    });
    expect(metadataAfterUpdate(metadata, { ballot: 6n }).result).toBe("preempted");
    expect(metadataAfterUpdate(metadata, { ballot: 8n }).next).toEqual({ ...metadata, ballot: 8n });
  });

  test("is written only if the server still stores what the command expects", () => {
    expect(metadataAfterUpdate(metadata, { ballot: 7n, expected, next })).toMatchObject({
      result: "written",
      next,
    });
    for (const other of [{ membership: "x" }, { pending: "x" }, { incarnation: "x" }]) {
      const result = metadataAfterUpdate(metadata, { ballot: 7n, expected: { ...expected, ...other }, next });
      expect(result).toEqual({ result: "conflict", next: undefined });
    }
  });
});

describe("a clock that was set back", () => {
  const made = metadataOf(undefined, EXPECTED, { id: "c0ffee", nowMs: 7_200_000 });

  test("caps the quarantine at one full quarantine from now, and leaves the rest of the metadata record alone", () => {
    const capped = metadataOf({ ...made, membership: "set" }, EXPECTED, {
      id: "beef",
      nowMs: 1_000,
    });
    expect(capped).toEqual({ ...made, membership: "set", quarantinedUntil: 63_000 });
    expect(metadataOf(capped, EXPECTED, { id: "beef", nowMs: 1_000 })).toBe(capped);
  });

  test("also caps it if the backend has evicted more keys since", () => {
    const before = { ...made, incarnation: "v.run1.hist1.1.c0ffee" };
    const capped = metadataOf(
      before,
      { ...EXPECTED, losses: 2, hasEvicted: true },
      { id: "beef", nowMs: 1_000 },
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
        const left = quarantineLeftMs(metadataOf(found, EXPECTED, { id: "beef", nowMs }), nowMs);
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
  const flushing = metadataOf(undefined, { ...EXPECTED, losses: 0 }, FRESH);
  expect(metadataOf(flushing, { ...EXPECTED, losses: 7 }, FRESH).incarnation).not.toBe(flushing.incarnation);
});

const [FIRST_STEP, SECOND_STEP] = ["n/2.0/a/a/1", "n/3.x/a/a/1"];
const IN_SERVICE: Metadata = {
  ...FIGURES,
  ...NO_MEMBERSHIP,
  incarnation: "v.run1.hist1.0.id",
  quarantinedUntil: 0,
};

test("the length of a quarantine is stored, rounded down", () => {
  expect(parseMetadata(formatMetadata({ ...IN_SERVICE, quarantineMs: 62_000.9 }))?.quarantineMs).toBe(62_000);
});

test.each([
  ["ql1 v.id 1 0 - - 0", false],
  [`ql1 v.id 1 0 ${FIRST_STEP} ${SECOND_STEP} 0`, false],
  ["ql1 v.id 1 0 ? - 0", false],
  ["ql1 garbage", false],
  ["not ql2 either", false],
  ["ql12 anything", true],
  ["ql1 x.id 1 0 - - 0", true],
  ["ql1 v.id 1 0 unknown - 0", true],
  ["ql1 v.id 1 0 ? unknown 0", true],
  ["ql1 v.id 1 0 n/2.0/a/a.b/1 - 0", true],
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

  test("is quarantined if it is missing, even on a server with a predecessor", () => {
    expect(metadataOf(undefined, { ...EXPECTED, predecessor: "run0" }, FRESH).quarantinedUntil).toBe(63_000);
  });

  test.each([
    ["the deployment that the server stored", 0, "n"],
    ["the deployment from before a quarantine that is still running", 2_000, "earlier"],
  ])("remembers %s", (_, quarantinedUntil, deploymentId) => {
    const found = { ...IN_SERVICE, membership: FIRST_STEP, deploymentBefore: "earlier", quarantinedUntil };
    expect(metadataOf(found, { ...EXPECTED, origin: "run2" }, FRESH).deploymentBefore).toBe(deploymentId);
  });
});

test("an operator ends the quarantine of a server that stores a membership", () => {
  const metadata = { ...IN_SERVICE, membership: FIRST_STEP, quarantinedUntil: 9 };
  expect(metadataBootstrapped(metadata, metadata.incarnation)).toEqual({ ...metadata, quarantinedUntil: 0 });
});

describe("a server that gets a membership", () => {
  const FORCED = INSTALL.incoming;
  const install = (
    before: Partial<Metadata>,
    options: Partial<Parameters<typeof metadataAfterInstall>[2]>,
  ) => {
    const metadata = { ...IN_SERVICE, ...before };
    return metadataAfterInstall(metadata, metadata.incarnation, { ...INSTALL, ...options });
  };

  test.each<[string, Partial<Metadata>, Parameters<typeof install>[1], number]>([
    ["votes at once", {}, { incoming: FIRST_STEP }, 0],
    [
      "serves the rest of another server's quarantine",
      {},
      { incoming: FIRST_STEP, quarantineAgeMs: 1_000 },
      8_000,
    ],
    ["serves a whole quarantine if it joins by force", {}, { incoming: FORCED }, 9_000],
    [
      "serves none for the next step of a forced deployment",
      { membership: FORCED },
      { incoming: "new/1000000001.x/a/a/1" },
      0,
    ],
    ["serves none if the restart guard is off", { incarnation: "o.id" }, { incoming: FORCED }, 0],
  ])("%s", (_, before, options, quarantinedUntil) => {
    expect(install(before, options)).toMatchObject({ membership: options.incoming, quarantinedUntil });
  });

  test("keeps the length of a quarantine that ends just as late", () => {
    expect(install({ quarantinedUntil: 9_000, quarantineMs: 500 }, {})?.quarantineMs).toBe(500);
  });

  test("records that its quarantine is the startup wait", () => {
    expect(install({}, { isStartup: true })?.isStartup).toBe(true);
  });
});

test("an incomplete update only registers its ballot, and a known ballot isn't written again", () => {
  for (const part of [{ expected: IN_SERVICE }, { next: IN_SERVICE }])
    expect(metadataAfterUpdate(IN_SERVICE, { ballot: 0n, ...part })).toEqual({
      result: "promised",
      next: undefined,
    });
});

test("a quarantined server restores locks once every attempt from before its restart is over", () => {
  expect(longestAttemptMs(60_000)).toBe(2_447);
  const mayAfter = (ageMs: number) =>
    mayRestoreLocks({ quarantineMs: 9_000, remainingMs: 9_000 - ageMs }, FIGURES);
  expect([2_446, 2_447].map(mayAfter)).toEqual([false, true]);
});
