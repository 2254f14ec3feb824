import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const SCRIPT = fileURLToPath(new URL("heap-of-attempts.mjs", import.meta.url));

/**
 * About 400 bytes survive because a scavenge caught the attempt at work. A retained attempt takes several
 * times as much.
 */
const MAX_OVER_BYTES = 1_500;

test.each([0, 1_000])(
  "finished attempts are collected with the young generation, with a wait of %i ms",
  (waitMs) => {
    // Depending on when its first scavenge comes, V8 may put objects that nothing retains into the old
    // generation.
    const flags = [
      "--expose-gc",
      "--min-semi-space-size=8",
      "--max-semi-space-size=8",
      "--no-allocation-site-pretenuring",
    ];
    const bytes = execFileSync(process.execPath, [...flags, SCRIPT, String(waitMs)], {
      encoding: "utf8",
      timeout: 600_000,
    });
    expect(Number(bytes)).toBeLessThan(MAX_OVER_BYTES);
  },
);
