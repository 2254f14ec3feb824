/** The jobs of one locker, so that a shutdown can wait for them while the locker still serves requests. */
import type { Jobs } from "../../jobs/jobs.js";
import type { ScheduledJob } from "../../jobs/schedule/schedule-options.js";

export class RunningJobs {
  readonly #schedules = new Set<ScheduledJob>();
  /** The calls of `runOnce` that are in progress, with the name of each job. */
  readonly #runs = new Map<Promise<unknown>, string>();

  /**
   * Tracks every call of `schedule` and `runOnce`, because providers may also get these jobs with
   * `createJobs`.
   */
  watch(jobs: Jobs): void {
    const schedule = jobs.schedule.bind(jobs);
    jobs.schedule = async (...args) => this.#add(await schedule(...args));

    const runOnce = jobs.runOnce.bind(jobs);
    jobs.runOnce = async (name, options, job) => {
      const run = runOnce(name, options, job);
      this.#runs.set(run, name);
      return run.finally(() => this.#runs.delete(run));
    };
  }

  /**
   * Stops all schedules and waits for the runs in progress. Resolves to the names of those that outlast
   * `drainMs`.
   */
  async drain(drainMs: number): Promise<readonly string[]> {
    const stopping = [...this.#schedules].map((job) => job.stop());
    const finished = Promise.allSettled([...stopping, ...this.#runs.keys()]);

    let timer: NodeJS.Timeout | undefined;
    const timedOut = new Promise((resolve) => (timer = setTimeout(resolve, drainMs)));
    await Promise.race([finished, timedOut]);
    clearTimeout(timer);

    return [...[...this.#schedules].map(({ name }) => name), ...this.#runs.values()];
  }

  #add(job: ScheduledJob): ScheduledJob {
    this.#schedules.add(job);

    // An application that keeps replacing its schedules must not accumulate the stopped ones.
    const stop = job.stop.bind(job);
    job.stop = () => stop().finally(() => this.#schedules.delete(job));
    return job;
  }
}
