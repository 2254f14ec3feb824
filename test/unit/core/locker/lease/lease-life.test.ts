import { expect, test } from "vitest";
import { LeaseLife } from "../../../../../src/core/locker/lease/lease-life.js";
import { resolveOptions } from "../../../../../src/core/options/locker.js";
import { instant } from "../../../../../src/core/protocol/time.js";
import { memory } from "../../../../../src/backends/memory.js";

const { clockBounds } = resolveOptions({ backends: [memory()] });
const ENDS = ["released", "expired", "revoked", "closed"] as const;

const won = (): LeaseLife => new LeaseLife({ validUntil: instant(1_000), ttlMs: 1_100 }, clockBounds);

test("a lease has whole milliseconds left until its validity ends, which an extension moves", () => {
  const life = won();
  const left = (): number[] => [0, 998.5, 999.5, 1_500].map((now) => life.remainingMs(instant(now)));
  expect(left()).toEqual([1_000, 1, 0, 0]);
  life.extend({ validUntil: instant(2_000), ttlMs: 1_100 });
  expect(left()).toEqual([2_000, 1_001, 1_000, 500]);
});

test.for(ENDS)("nothing leads out of the state %s", (end) => {
  const life = won();
  life.end(end);
  life.extend({ validUntil: instant(2_000), ttlMs: 1_100 });
  for (const other of ENDS) life.end(other);
  expect(life).toMatchObject({ state: end, loss: end === "released" ? undefined : end, validUntil: 1_000 });
  expect(life.remainingMs(instant(0))).toBe(0);
});
