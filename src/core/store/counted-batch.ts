/** For a store whose batches only report how many records they changed. */
import type { Written } from "./store.js";

export type CountedOutcome<Version> = Written<Version> | "conflict" | "unknown";

/**
 * Finds out which writes of a batch took effect, given their new `versions`, which are random. Usually all of
 * them did. Otherwise `storedVersions` reads the records. If it finds fewer versions than were written,
 * another client has already replaced one, and the effect of the writes that it didn't find is unknown.
 */
export async function outcomesOf<Version>(
  versions: readonly Version[],
  written: number,
  storedVersions: () => Promise<readonly unknown[]>,
): Promise<CountedOutcome<Version>[]> {
  if (written === 0) return versions.map(() => "conflict");
  if (written === versions.length) return versions.map((version) => ({ version }));

  // The error of this read isn't passed on, because it may claim that the request had no effect.
  const stored = new Set(await storedVersions().catch(() => []));
  const isExplained = versions.filter((version) => stored.has(version)).length === written;
  return versions.map((version) =>
    stored.has(version) ? { version } : isExplained ? "conflict" : "unknown",
  );
}
