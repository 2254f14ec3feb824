import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";

const PROGRAM = fileURLToPath(new URL("heap-of-attempts.mjs", import.meta.url));

/** Some 1,500, of which a scavenge happened to meet the attempt at work. One that is kept takes several times as much. */
const MAX_OVER_BYTES = 3_000;

it.each([0, 1_000])(
  "the heap of attempts that are over goes with the young, where they may wait for %i ms",
  (waitMs) => {
    const flags = ["--expose-gc", "--min-semi-space-size=8", "--max-semi-space-size=8"];
    const bytes = execFileSync(process.execPath, [...flags, PROGRAM, String(waitMs)], {
      encoding: "utf8",
      timeout: 600_000,
    });
    expect(Number(bytes)).toBeLessThan(MAX_OVER_BYTES);
  },
);
