/** The signals that `quorum-lock run` gets. */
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
  by: NodeJS.Signals | undefined;
  readonly #abort = new AbortController();
  #supervisor: Supervisor | undefined;

  constructor() {
    const names = [...GROUP_SIGNALS, ...LEADER_SIGNALS, PAUSE_SIGNAL];
    for (const name of names) process.on(name, () => this.#take(name));
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** Forwards signals to the command while it runs. */
  passTo(supervisor: Supervisor): void {
    if (this.by !== undefined) supervisor.signal(this.by);
    this.#supervisor = supervisor;
    void supervisor.outcome.then(() => (this.#supervisor = undefined));
  }

  #take(name: NodeJS.Signals): void {
    const supervisor = this.#supervisor;
    if ((supervisor === undefined ? ENDING_SIGNALS : STOPPING_SIGNALS).includes(name)) {
      this.by ??= name;
      noteStop(name);
      this.#abort.abort();
    }
    if (supervisor !== undefined) supervisor.signal(name);
    else if (name === PAUSE_SIGNAL) printError(PAUSE_REFUSED);
  }
}
