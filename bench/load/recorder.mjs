/** Counts what happens in a run. Its memory doesn't grow with the number of calls. */
import { createHistogram } from "node:perf_hooks";
import { rounded } from "../figures.mjs";

const PERCENTILES = { p50: 50, p90: 90, p95: 95, p99: 99, max: 100 };

export class Recorder {
  granted = 0;
  /** Those of the grants that came after the duration. They don't count towards the rate. */
  grantedLate = 0;
  /** Calls that got no lock, by error code. */
  refusals = {};
  /** Leases that ended before their release. */
  lost = 0;
  /** Grants of a key that another caller still held. */
  overlaps = 0;
  /** Grants whose token was no higher than an earlier token of that key. */
  staleTokens = 0;
  waits = new Durations();
  #keys = new Map();

  get refused() {
    return Object.values(this.refusals).reduce((sum, count) => sum + count, 0);
  }

  refuse(code) {
    this.refusals[code] = (this.refusals[code] ?? 0) + 1;
  }

  enter({ key, token }, waitMs) {
    const { holders, highestToken } = this.#keys.get(key) ?? { holders: 0, highestToken: -1 };
    if (holders > 0) this.overlaps++;
    if (token <= highestToken) this.staleTokens++;
    this.#keys.set(key, { holders: holders + 1, highestToken: Math.max(token, highestToken) });

    this.granted++;
    this.waits.add(waitMs);
  }

  leave({ key }) {
    this.#keys.get(key).holders--;
  }
}

export class Durations {
  #microseconds = createHistogram();

  get count() {
    return this.#microseconds.count;
  }

  add(ms) {
    this.#microseconds.record(Math.max(1, Math.round(ms * 1_000)));
  }

  /** In milliseconds. Each is null if nothing was added. */
  percentiles() {
    const msAt = (percent) =>
      this.count === 0 ? null : rounded(this.#microseconds.percentile(percent) / 1_000);
    return Object.fromEntries(Object.entries(PERCENTILES).map(([name, percent]) => [name, msAt(percent)]));
  }
}
