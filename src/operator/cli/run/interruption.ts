/** The signals that `quorum-lock run` gets. */
import { endingAfter, type Ending } from "../exit-codes.js";
import { noteStop } from "../exit.js";
import { printError } from "../output/terminal.js";
import {
  ENDING_SIGNALS,
  GROUP_SIGNALS,
  LEADER_SIGNALS,
  PAUSE_REFUSED,
  PAUSE_SIGNAL,
  STOPPING_SIGNALS,
} from "../signals.js";
import type { Supervisor } from "./supervise.js";

/**
 * Handles this process's signals. Once one has aborted a wait for the lock, all later waits are aborted too.
 */
export class Interruption {
  #by: NodeJS.Signals | undefined;
  /** True if the first such signal was a Ctrl-C that no command could handle, since none was running. */
  isCtrlCUnhandled = false;
  readonly #abort = new AbortController();
  #supervisor: Supervisor | undefined;

  constructor() {
    const names = [...GROUP_SIGNALS, ...LEADER_SIGNALS, PAUSE_SIGNAL];
    for (const name of names) process.on(name, () => this.#take(name));
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** How to end after a wait that a signal has aborted. Undefined if there was no such signal. */
  ending(): Ending | undefined {
    if (this.#by === undefined) return undefined;
    noteStop(this.#by);
    return endingAfter(this.#by);
  }

  /** Forwards signals to the command while it runs. */
  passTo(supervisor: Supervisor): void {
    if (this.#by !== undefined) supervisor.signal(this.#by);
    this.#supervisor = supervisor;
    void supervisor.outcome.then(() => (this.#supervisor = undefined));
  }

  #take(name: NodeJS.Signals): void {
    const supervisor = this.#supervisor;
    if ((supervisor === undefined ? ENDING_SIGNALS : STOPPING_SIGNALS).includes(name)) {
      if (this.#by === undefined) this.isCtrlCUnhandled = name === "SIGINT" && supervisor === undefined;
      this.#by ??= name;
      noteStop(name);
      this.#abort.abort();
    }
    if (supervisor !== undefined) supervisor.signal(name);
    else if (name === PAUSE_SIGNAL) printError(PAUSE_REFUSED);
  }
}
