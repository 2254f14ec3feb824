/** Reads from memcached's statistics whether it may have lost locks without a restart. */

export type Stats = Readonly<Record<string, string>>;

const EVICTIONS: readonly string[] = [
  "evictions",
  "slab_reassign_evictions_nomem",
  "slab_reassign_busy_deletes",
];

/**
 * Counts the events in which the process may have lost unexpired items: evictions and `flush_all`. The
 * metadata record can survive both. The server also counts a `flush_all` that it rejected, so that counter is
 * ignored if flushing is disabled.
 */
export function lossesIn(stats: Stats, settings: Stats): number {
  return sumOf(stats, settings["flush_enabled"] === "no" ? EVICTIONS : ["cmd_flush", ...EVICTIONS]);
}

export function evictionsIn(stats: Stats): number {
  return sumOf(stats, EVICTIONS);
}

/** Not every version has every statistic. */
function sumOf(stats: Stats, names: readonly string[]): number {
  return names.reduce((sum, name) => sum + Number(stats[name] ?? 0), 0);
}
