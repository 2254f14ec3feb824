/**
 * Restores the job records on a member that has lost data. It works in the background, so no lock waits for
 * it.
 */
import type { Endpoint } from "../locker/endpoint/endpoint.js";
import { orTimeout } from "../locker/time/interruption.js";
import { copyJobs } from "./copy-jobs.js";
import type { LockerCore } from "../locker/core.js";

/**
 * How long closing waits for the copy. A process that only runs one short command may be the only client
 * there is.
 */
const MAX_CLOSE_DELAY_MS = 1_000;

const UNFINISHED =
  "job records were not all copied to a restarted backend before this client closed. If you restart more backends, " +
  "jobs may lose their history, and repeat their last run";

export class JobRestorer {
  readonly #core: LockerCore;
  #running: Promise<void> | undefined;
  #isDue = false;
  #jobCount = 0;

  constructor(core: LockerCore) {
    this.#core = core;
    core.membership.onRejoin = () => this.#start();
  }

  /** Resolves when the copy has finished, or has had its time. Undefined if none is under way. */
  finish(): Promise<unknown> | undefined {
    const { system, reporter } = this.#core;
    if (this.#running === undefined) return undefined;

    return orTimeout(system, MAX_CLOSE_DELAY_MS, this.#running).then(() => {
      if (this.#running !== undefined && this.#jobCount > 0)
        reporter.warn({ code: "JOB_RECORD_AT_RISK", message: UNFINISHED });
    });
  }

  #start(): void {
    this.#isDue = true;
    this.#running ??= this.#run().finally(() => (this.#running = undefined));
  }

  /** Starts over if another member has rejoined meanwhile. */
  async #run(): Promise<void> {
    const { membership, closing } = this.#core;
    while (this.#isDue && !closing.interrupted()) {
      this.#isDue = false;
      // The records of another deployment say nothing about this one.
      const members = membership.listedMembers().filter(({ index }) => !membership.view.isForeign(index));
      if (members.length < 2) return;

      const copied = this.#copy(members);
      await this.#copyAroundSilent(members, copied);
      await copied;
    }
  }

  /**
   * A silent member holds up the copy for longer than a short command lives, so the others go ahead without
   * it.
   */
  async #copyAroundSilent(members: readonly Endpoint[], copied: Promise<true>): Promise<void> {
    const { system } = this.#core;
    const overdueInMs = (endpoint: Endpoint): number => endpoint.overdueInMs(system.now());
    if (await orTimeout(system, Math.max(0, ...members.map(overdueInMs)) + 1, copied)) return;

    const responsive = members.filter((endpoint) => overdueInMs(endpoint) > 0);
    if (responsive.length > 1 && responsive.length < members.length) await this.#copy(responsive);
  }

  async #copy(members: readonly Endpoint[]): Promise<true> {
    const onListed = (count: number): void => void (this.#jobCount = count);
    // This only rejects if the locker closes or the package's files are gone. After a fault, other clients
    // and the job's hosts repair the copy.
    await copyJobs(this.#core, { members, onListed }).catch(() => undefined);
    return true;
  }
}
