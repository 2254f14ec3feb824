/** Warns of wall clocks that are wrong, by answers that a locker gets anyway. */
import { majority } from "../../protocol/quorum.js";
import type { ClockReading, System } from "../../protocol/time.js";
import { hostWrongByMs, wrongByMs, type ClockOffset } from "../../protocol/wall-clocks.js";
import type { ResolvedOptions } from "../../options/locker.js";
import { calendarOf } from "../time/system.js";
import type { Reporter } from "../report/reporter.js";

const HOST = "this host";

export class ClockWatch {
  readonly #names: readonly string[];
  readonly #allowedMs: number;
  readonly #system: System;
  readonly #reporter: Reporter;
  readonly #leads: (ClockOffset | undefined)[];
  /** Each clock is reported once. */
  readonly #reported = new Set<string>();

  constructor({ backends, deployment }: ResolvedOptions, system: System, reporter: Reporter) {
    this.#names = backends.map(({ name }) => name);
    this.#allowedMs = deployment.clockSkewMs;
    this.#system = system;
    this.#reporter = reporter;
    this.#leads = backends.map(() => undefined);
  }

  /** Called when a backend is asked. The returned function takes the clock that it shows. */
  asked(index: number): (wall: ClockReading | undefined) => void {
    const sentMs = this.#system.wallMs();
    return (wall) => {
      if (wall === undefined) return;
      const answeredMs = this.#system.wallMs();
      const offsetMs = (wall.atLeastMs + wall.atMostMs - sentMs - answeredMs) / 2;
      const uncertaintyMs = (wall.atMostMs - wall.atLeastMs + Math.abs(answeredMs - sentMs)) / 2;
      this.#leads[index] = { offsetMs, uncertaintyMs };
      if (Math.abs(offsetMs) > this.#allowedMs) this.#judge();
    };
  }

  /** The time of day for schedules: that of the servers, where most of them say that the clock of this host is wrong. */
  timeOfDayMs(): number {
    return Math.round(calendarOf(this.#system).wallMs() + hostWrongByMs(this.#leads, this.#allowedMs));
  }

  #judge(): void {
    const hostMs = hostWrongByMs(this.#leads, this.#allowedMs);
    const [only = ""] = this.#names;
    if (hostMs !== 0) {
      // With one backend nobody knows which of the two clocks is wrong.
      const others = this.#names.length === 1 ? only : "most backends";
      this.#report(HOST, -hostMs, others);
      return;
    }
    const wrong = this.#leads.map((lead) =>
      lead === undefined ? undefined : wrongByMs(lead, this.#allowedMs),
    );
    if (wrong.filter((ms) => ms === 0).length < majority(wrong.length)) return;
    for (const [i, ms = 0] of wrong.entries()) {
      if (ms !== 0) this.#report(this.#names[i] ?? "", ms, "this host and most backends");
    }
  }

  #report(whose: string, aheadMs: number, others: string): void {
    if (this.#reported.has(whose)) return;
    this.#reported.add(whose);
    const seconds = (Math.abs(aheadMs) / 1000).toFixed(1);
    const side = aheadMs > 0 ? "ahead of" : "behind";
    const text = `the clock of ${whose} is ${seconds} s ${side} ${others}; run a time service (chrony, ntpd) there`;
    this.#reporter.warn(text);
  }
}
