/**
 * The deployment behind `dashboard --demo`: three in-memory backends, and three hosts that really run their
 * jobs.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { createLocker } from "../../../core/api/create-locker.js";
import type { Locker } from "../../../core/api/locker.js";
import { memory } from "../../../backends/memory.js";
import { MissingPackageError } from "../../../core/errors/errors.js";
import { createJobs } from "../../../jobs/create-jobs.js";
import { processSystem } from "../../../core/locker/time/system.js";
import { instant, type System } from "../../../core/protocol/time.js";
import { printError } from "../output/terminal.js";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const HISTORY_MS = 11 * DAY_MS;

interface DemoJob {
  readonly name: string;
  readonly cron: string;
  /** The same schedule as a period and an offset, because the history is written without a cron parser. */
  readonly everyMs: number;
  readonly offsetMs: number;
  /** The past runs, oldest first: "." succeeded, "F" failed. */
  readonly history: string;
  readonly error?: string;
  /** By default, a job has recovered, and succeeds if it is run again. */
  readonly keepsFailing?: true;
}

const JOBS: readonly DemoJob[] = [
  {
    name: "invoices",
    cron: "0 2 * * *",
    everyMs: DAY_MS,
    offsetMs: 2 * HOUR_MS,
    history: ".........F",
    error: "ENOSPC: no space left on device, write '/exports/invoices.csv'",
  },
  {
    name: "sync-crm",
    cron: "*/15 * * * *",
    everyMs: 15 * MINUTE_MS,
    offsetMs: 0,
    history: "....F..FFF",
    error: "fetch failed: connect ETIMEDOUT 10.0.0.7:443",
    keepsFailing: true,
  },
  { name: "payouts", cron: "30 6 * * *", everyMs: DAY_MS, offsetMs: 6.5 * HOUR_MS, history: ".........." },
  {
    name: "nightly-report",
    cron: "0 3 * * *",
    everyMs: DAY_MS,
    offsetMs: 3 * HOUR_MS,
    history: "..........",
  },
  { name: "expire-carts", cron: "* * * * *", everyMs: MINUTE_MS, offsetMs: 0, history: ".........." },
  {
    name: "search-index",
    cron: "10 * * * *",
    everyMs: HOUR_MS,
    offsetMs: 10 * MINUTE_MS,
    history: "..F.......",
    error: "429 Too Many Requests",
  },
];

/** Stands for an error of the application. */
class SampleFailure extends Error {}

const HOSTS = ["web-1:4121", "web-2:977", "worker-1:58"] as const;
const RUN_MS = 1_500;

/** Resolves to the operator's locker. The hosts keep running until the process exits. */
export async function startDemo(): Promise<Locker> {
  const clock = new CatchingUpClock();
  const backends = ["memory-a", "memory-b", "memory-c"].map((name) => memory({ name, clock }));
  const options = { backends, maxBlockMs: 0 };
  const hostOn = (label: string): Locker => createLocker({ ...options, label, system: clock.system });

  await writeHistory(clock, hostOn);

  const hosts = HOSTS.map(hostOn);
  await scheduleJobs(hosts);
  const [first, second, third] = hosts as [Locker, Locker, Locker];
  await first.acquire("leader", { keepAlive: true });
  await third.acquire("account:1042", { keepAlive: true });
  await second.acquire("import:customers.csv", { keepAlive: true });

  return hostOn("on-call");
}

/** Runs the past runs in order, and moves the clock forward in between. Afterwards it shows the present. */
async function writeHistory(clock: CatchingUpClock, hostOn: (label: string) => Locker): Promise<void> {
  const nowMs = Date.now();
  const runs = JOBS.flatMap((job) => {
    const lastMs = nowMs - ((nowMs - job.offsetMs) % job.everyMs);
    const atMs = (i: number): number => lastMs - (job.history.length - 1 - i) * job.everyMs;
    return Array.from(job.history, (mark, i) => ({ job, hasFailed: mark === "F", atMs: atMs(i) }));
  });

  const founder = hostOn(HOSTS[0]);
  await founder.admin.bootstrap();
  await founder.close();

  for (const [i, { job, hasFailed, atMs }] of runs.toSorted((a, b) => a.atMs - b.atMs).entries()) {
    clock.advanceTo(atMs);
    const host = hostOn(HOSTS[i % HOSTS.length] ?? "");
    const work = (): void => {
      clock.advanceTo(atMs + RUN_MS + 700 * (i % 7));
      if (hasFailed) throw new SampleFailure(job.error);
    };
    await createJobs(host)
      .runOnce(job.name, { scheduledAt: new Date(atMs) }, work)
      .catch((error: unknown) => {
        if (!(error instanceof SampleFailure)) throw error;
      });
    await host.close();
  }
  clock.advanceTo(Infinity);
}

async function scheduleJobs(hosts: readonly Locker[]): Promise<void> {
  try {
    for (const { name, cron, error, keepsFailing } of JOBS) {
      const work = async (): Promise<void> => {
        await sleep(RUN_MS);
        if (keepsFailing) throw new SampleFailure(error);
      };
      await Promise.all(hosts.map((host) => createJobs(host).schedule(name, { cron }, work)));
    }
  } catch (error) {
    if (!(error instanceof MissingPackageError)) throw error;
    printError(`the demo shows past runs only, because ${error.message}`);
  }
}

/**
 * The clocks of all backends and hosts. They start in the past, and can jump forward as far as the present.
 */
class CatchingUpClock {
  #behindMs = HISTORY_MS;

  readonly system: System = {
    ...processSystem,
    now: () => instant(this.nowMs()),
    nowIncludingSuspend: () => instant(this.nowMs()),
    wallMs: () => Date.now() - this.#behindMs,
    propose: () => this.wallMicros(),
  };

  nowMs(): number {
    return performance.now() + HISTORY_MS - this.#behindMs;
  }

  wallMicros(): bigint {
    return BigInt(this.system.wallMs()) * 1000n;
  }

  advanceTo(wallMs: number): void {
    this.#behindMs = Math.max(0, Math.min(this.#behindMs, Date.now() - wallMs));
  }
}
