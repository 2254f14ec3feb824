/**
 * Scheduled jobs on three machines that are killed at random, while all servers reboot and one clock is
 * wrong. No scheduled time starts twice or beside another one, and each that did not start is reported.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { judgeRuns, type Entry, type JudgedRuns } from "../simulation/scheduled-runs.js";
import { initServers } from "../tools/init-servers.js";
import { describeWithServer } from "../tools/servers/needs.js";
import { startRedises } from "../tools/servers/start-redis.js";

/** Scheduled times of all jobs together. */
const TIMES = Number(process.env["QUORUM_LOCK_JOB_TIMES"] ?? 500);
const REBOOT_EVERY_MS = 60_000;
const PROGRAM = fileURLToPath(new URL("job-host.mjs", import.meta.url));

interface Job {
  readonly cron: string;
  readonly jobMs: number;
  readonly retries?: number;
  readonly fails?: boolean;
}

const JOBS: Readonly<Record<string, Job>> = {
  tick: { cron: "* * * * * *", jobMs: 0 },
  long: { cron: "*/2 * * * * *", jobMs: 5_000 },
  stubborn: { cron: "*/5 * * * * *", jobMs: 300, retries: 2 },
  broken: { cron: "*/10 * * * * *", jobMs: 0, retries: 1, fails: true },
};

await describeWithServer("redis-7", "scheduled jobs", () => {
  test(
    `of ${TIMES} scheduled times none starts twice or beside another, and each that did not start is reported`,
    { timeout: TIMES * 2_000 + 120_000, retry: 0 },
    async () => {
      const servers = await startRedises(3);
      await initServers(servers, { maxValidityMs: 6_000 });
      const folder = mkdtempSync(join(tmpdir(), "quorum-lock-jobs-"));
      const log = join(folder, "log");
      const hosts: ChildProcess[] = [];
      const start = (i: number): void => {
        const task = {
          log,
          label: `web-${i}`,
          aheadMs: i === 0 ? 5_000 : 0,
          urls: servers.map(({ url }) => url),
          jobs: JOBS,
        };
        hosts[i] = spawn(process.execPath, [PROGRAM, JSON.stringify(task)], { stdio: "ignore" });
      };
      const end = async (i: number, signal: NodeJS.Signals): Promise<void> => {
        const host = hosts[i];
        if (host === undefined || host.exitCode !== null || host.signalCode !== null) return;
        const exited = once(host, "exit");
        host.kill(signal);
        await exited;
      };
      const entries = (): readonly Entry[] =>
        readFileSync(log, { encoding: "utf8", flag: "a+" })
          .split("\n")
          .flatMap((line) => (line === "" ? [] : [JSON.parse(line) as Entry]));
      try {
        for (const i of [0, 1, 2]) start(i);
        let rebootAt = Date.now() + REBOOT_EVERY_MS / 2;
        while (scheduledTimes(entries()) < TIMES) {
          await sleep(500 + Math.random() * 5_000);
          if (Date.now() > rebootAt) {
            // The judge needs this: a job with retries may start again after a data loss, as documented.
            const dataLoss: Entry = { atMs: Date.now(), isDataLoss: true };
            appendFileSync(log, `${JSON.stringify(dataLoss)}\n`);
            await Promise.all(servers.map((server) => server.restart("lost")));
            rebootAt = Date.now() + REBOOT_EVERY_MS;
          }
          const i = Math.floor(Math.random() * 3);
          await end(i, Math.random() < 0.8 ? "SIGKILL" : "SIGTERM");
          // Now and then all are down together.
          setTimeout(start, Math.random() * 4_000, i);
          await sleep(4_000);
        }
        // The next run of each job reports those before it.
        await sleep(30_000);
        await Promise.all([0, 1, 2].map((i) => end(i, "SIGTERM")));
        const found = judged(entries());
        console.log(JSON.stringify(found));
        expect(found.flatMap(({ wrong }) => wrong)).toEqual([]);
        expect(found.every(({ started }) => started > 0)).toBe(true);
      } finally {
        await Promise.all([0, 1, 2].map((i) => end(i, "SIGKILL")));
        await Promise.all(servers.map((server) => server.stop()));
        rmSync(folder, { recursive: true, force: true });
      }
    },
  );
});

function everyMs({ cron }: Job): number {
  return Number(/^\*\/(\d+)/.exec(cron)?.[1] ?? 1) * 1_000;
}

/** From the first run of each job to its last. */
function scheduledTimes(entries: readonly Entry[]): number {
  return judged(entries).reduce((sum, { scheduled }) => sum + scheduled, 0);
}

function judged(entries: readonly Entry[]): readonly (JudgedRuns & { readonly name: string })[] {
  return Object.entries(JOBS).map(([name, job]) => {
    const { retries = 0 } = job;
    return { name, ...judgeRuns(entries, { name, everyMs: everyMs(job), retries }) };
  });
}
