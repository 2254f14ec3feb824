/** Keeps a backend that fails and recovers again and again from filling the log. */
import type { System, Timer } from "../../protocol/time.js";
import { LASTING_FAULTS, type BackendError, type BackendErrorCode } from "../../errors/errors.js";

/** A backend must answer for this long before the log says that it is back, in milliseconds. */
export const STEADY_MS = 30_000;

interface Failing {
  /** The faults since the line that said that it failed. */
  faults: number;
  /** The last fault in the log that lasts until somebody acts. */
  lasting: BackendErrorCode | undefined;
  steady: Timer | undefined;
}

export class Flapping {
  readonly #system: System;
  readonly #failing = new Map<string, Failing>();

  constructor(system: System) {
    this.#system = system;
  }

  /** True when the log does not say yet that the backend failed, or that somebody must act. */
  isNews(backend: string, { code }: BackendError): boolean {
    const lasting = LASTING_FAULTS.has(code) ? code : undefined;
    const known = this.#failing.get(backend) ?? { faults: 0, lasting, steady: undefined };
    this.#failing.set(backend, known);
    this.#cancel(known);
    const isNews = ++known.faults === 1 || (lasting !== undefined && lasting !== known.lasting);
    known.lasting = lasting ?? known.lasting;
    return isNews;
  }

  /** Calls `onSteady` with the number of faults, unless the backend fails again before. */
  recovered(backend: string, onSteady: (faults: number) => void): void {
    const known = this.#failing.get(backend);
    if (known === undefined) return;
    this.#cancel(known);
    known.steady = this.#system.startTimer("watch", STEADY_MS, () => {
      this.#failing.delete(backend);
      onSteady(known.faults);
    });
  }

  stop(): void {
    for (const known of this.#failing.values()) this.#cancel(known);
    this.#failing.clear();
  }

  #cancel({ steady }: Failing): void {
    if (steady !== undefined) this.#system.cancelTimer(steady);
  }
}
