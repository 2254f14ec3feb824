/** Keeps a flapping backend from flooding the log: after its second fault, the next line comes once it is steady. */
import type { System, Timer } from "../../protocol/time.js";
import { needsOperator, type BackendError, type BackendErrorCode } from "../../errors/errors.js";

/** A flapping backend must stay healthy for this long before its recovery is logged. */
export const STEADY_MS = 30_000;

interface Failing {
  /** The number of faults since its failure was logged. */
  faults: number;
  /** The last logged fault of a kind that needs an operator. */
  lasting: BackendErrorCode | undefined;
  /** True if the last line about the backend says that it responds. */
  isShownUp: boolean;
  steady: Timer | undefined;
}

export class Flapping {
  readonly #system: System;
  readonly #failing = new Map<string, Failing>();

  constructor(system: System) {
    this.#system = system;
  }

  /** Counts a fault, and returns true if it should be logged: the log shows the backend as up, or it is a new one that needs an operator. */
  isNews(backend: string, { code }: BackendError): boolean {
    const lasting = needsOperator(code) ? code : undefined;
    const known = this.#failing.get(backend) ?? { faults: 0, lasting, isShownUp: true, steady: undefined };
    this.#failing.set(backend, known);
    this.#cancel(known);
    const isNews = known.isShownUp || (lasting !== undefined && lasting !== known.lasting);
    known.lasting = lasting ?? known.lasting;
    known.faults++;
    known.isShownUp = false;
    return isNews;
  }

  /** Every quarantine is logged, and shows that the backend responds. */
  quarantined(backend: string): void {
    const known = this.#failing.get(backend);
    if (known !== undefined) known.isShownUp = true;
  }

  /** Returns true if it should be logged that the backend votes again: after its first fault, or after a quarantine. */
  isVoteNews(backend: string): boolean {
    const known = this.#failing.get(backend);
    if (known === undefined) return true;
    known.isShownUp ||= known.faults === 1;
    return known.isShownUp;
  }

  /** Calls `onSteady` with the number of faults after {@link STEADY_MS}, unless the backend fails again or is shown as up by then. */
  recovered(backend: string, onSteady: (faults: number) => void): void {
    const known = this.#failing.get(backend);
    if (known === undefined) return;
    this.#cancel(known);
    known.steady = this.#system.startTimer("watch", STEADY_MS, () => {
      this.#failing.delete(backend);
      if (!known.isShownUp) onSteady(known.faults);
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
