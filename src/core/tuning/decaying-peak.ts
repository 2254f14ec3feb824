/**
 * The highest recent value of a measurement. A slow reply counts in full at once, and is forgotten gradually.
 * The locker uses it to tell when a vote is overdue, and the adapters to tell when a connection is.
 */
export class DecayingPeak {
  readonly #halfLife: number;
  #value = 0;
  #at = -Infinity;

  /** `halfLife` has the unit of each `at`, which may be a time or a count of measurements. */
  constructor(halfLife: number) {
    this.#halfLife = halfLife;
  }

  /** 0 before the first measurement. */
  valueAt(at: number): number {
    return this.#value / 2 ** ((at - this.#at) / this.#halfLife);
  }

  record(value: number, at: number): void {
    this.#value = Math.max(value, this.valueAt(at));
    this.#at = at;
  }
}
