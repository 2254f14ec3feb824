/** Registers the conformance list with vitest, for any adapter. */
import { describe, test } from "vitest";
import {
  conformanceCases,
  missingNeeds,
  type ConformanceContext,
} from "../../../../src/testing/conformance.js";

export interface ConformanceSetup {
  readonly context: ConformanceContext;
  /** Lets virtual time pass while the case runs. */
  readonly drive?: (running: Promise<void>) => Promise<void>;
  readonly close?: () => Promise<void>;
}

/** Registers every case as a test with its own set-up. */
export function describeConformance(
  title: string,
  setUp: () => Promise<ConformanceSetup> | ConformanceSetup,
): void {
  describe(title, () => {
    for (const each of conformanceCases) {
      test(each.name, async ({ skip }) => {
        const { context, drive, close } = await setUp();
        try {
          const missing = missingNeeds(each, context);
          if (missing.length > 0)
            skip(`the conformance case needs a feature that this store lacks: ${missing.join(", ")}`);
          const running = each.run(context);
          await (drive === undefined ? running : drive(running));
        } finally {
          await close?.();
        }
      });
    }
  });
}
