import { fc } from "../../../support/fast-check.js";
import { describe, expect, test } from "vitest";
import { keyStatus, type KeySighting } from "../../../../src/core/protocol/key-status.js";
import { majority } from "../../../../src/core/protocol/quorum.js";
import { lockOf, sightingOf } from "./sightings.js";

const counter = fc.bigInt({ min: 0n, max: 9n });
const sighting: fc.Arbitrary<KeySighting> = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant("locked" as const),
      owner: fc.constantFrom("a", "a", "b", "c"),
      fence: counter,
      counter,
      remainingMs: fc.integer({ min: 1, max: 30 }),
      doubtful: fc.oneof(
        { weight: 4, arbitrary: fc.constant(false) },
        { weight: 1, arbitrary: fc.boolean() },
      ),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant("free" as const), counter, doubtful: fc.boolean() }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("fault" as const) }) },
);
const scene = fc.integer({ min: 1, max: 5 }).chain((n) =>
  fc.record({
    seen: fc.array(sighting, { minLength: n, maxLength: n }),
    quorum: fc.integer({ min: Math.floor(n / 2) + 1, max: n }),
  }),
);

describe("the survey of a key", () => {
  test("names the owner of a held lock and of an orphan only, and the highest counter", () => {
    fc.assert(
      fc.property(scene, ({ seen, quorum }) => {
        const { state, owner, roles, counter: highest } = keyStatus(seen, quorum);
        expect(owner !== undefined).toBe(state === "held" || state === "orphan");
        seen.forEach((each, i) => {
          if (each.kind !== "locked") return;
          expect(roles[i] === "holder" || state === "orphan").toBe(each.owner === owner);
        });
        const counters = seen.flatMap((each) => (each.kind === "fault" ? [] : [each.counter]));
        expect(highest).toBe([0n, ...counters].sort((a, b) => (a < b ? 1 : -1))[0]);
      }),
    );
  });

  test("never calls held, free or orphan what one more answer could make another's", () => {
    fc.assert(
      fc.property(scene, sighting, fc.nat(), ({ seen, quorum }, answer, pick) => {
        const silent = seen.flatMap((each, i) => (each.kind === "fault" ? [i] : []));
        const index = silent[pick % Math.max(1, silent.length)];
        if (index === undefined) return;
        const before = keyStatus(seen, quorum);
        const after = keyStatus(seen.with(index, answer), quorum);
        if (before.state === "held") expect(after.owner).toBe(before.owner);
        if (before.state === "free" || before.state === "orphan" || before.state === "contended") {
          expect(after.state).not.toBe("held");
        }
      }),
      { numRuns: 2_000 },
    );
  });
});

test.each([
  ["...", "free", [undefined, undefined, undefined]],
  ["a..", "orphan", ["orphan", undefined, undefined]],
  ["ab.", "contended", ["rival", "rival", undefined]],
  ["aab", "held", ["holder", "holder", "orphan"]],
  ["a?.", "unknown", ["possible-holder", undefined, undefined]],
  ["aab?.", "unknown", ["possible-holder", "possible-holder", "orphan", undefined, undefined]],
])("the key %s is %s", (letters, state, roles) => {
  const quorum = majority(letters.length);
  expect(keyStatus(letters.split("").map(sightingOf), quorum)).toMatchObject({ state, roles });
});

test.each([
  ["held", [lockOf(4n, 4n, 10), lockOf(3n, 5n, 30), lockOf(5n, 5n, 20)], 5n, 20],
  ["held after its counters were raised", [lockOf(5n, 9n, 10), lockOf(5n, 9n, 30)], undefined, 10],
  ["orphaned", [lockOf(5n, 5n, 10)], undefined, 10],
])("a key that is %s has the token and the time that a quorum stores", (_, seen, token, remainingMs) => {
  expect(keyStatus(seen, 2)).toMatchObject({ token, remainingMs });
});
