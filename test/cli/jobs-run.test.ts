// `jobs --run` and `jobs --pause`, against a real Redis server and a host in this process.
import { expect } from "vitest";
import { openLocker } from "../../src/config/index.js";
import type { ScheduledRun } from "../../src/index.js";
import { initServers } from "../tools/init-servers.js";
import { describeWithServer } from "../tools/servers/needs.js";
import { waitUntil } from "../tools/servers/wait-until.js";
import { expectDocumented } from "./matches-fields.js";
import { test as plainTest, type RunningCli } from "./running-cli.js";

interface Worker {
  readonly runs: ScheduledRun[];
  /** What the job does. */
  work: () => unknown;
  start(...args: readonly string[]): RunningCli;
  jobs(...args: readonly string[]): Promise<{ code: number; stdout: string; stderr: string }>;
  trigger(scheduledAt: Date): Promise<void>;
  stop(): Promise<void>;
}

const LAST_NIGHT = "2026-01-01T03:00:00Z";

const test = plainTest.extend<{ worker: Worker }>({
  worker: async ({ cli, redises }, use) => {
    const servers = await redises(1);
    await initServers(servers);
    const [server] = servers;
    const env = {
      QUORUM_LOCK_BACKENDS: server?.url ?? "",
      QUORUM_LOCK_JOB_POLL_INTERVAL: "1s",
      TZ: "Asia/Tokyo",
    };
    const locker = await openLocker({ env, file: false });
    locker.on("warning", () => undefined);
    const job = await locker.schedule("invoices", { cron: "0 3 29 2 *" }, (run) => {
      worker.runs.push(run);
      return worker.work();
    });
    await waitUntil({ what: "the stored schedule", timeoutMs: 20_000 }, async () => {
      return (await locker.admin.job("invoices").catch(() => undefined)) !== undefined;
    });

    const worker: Worker = {
      runs: [],
      work: () => undefined,
      start: (...args) => cli(args, { env }),
      async jobs(...args) {
        const running = worker.start("jobs", ...args);
        return { code: await running.exited, stdout: running.stdout(), stderr: running.stderr() };
      },
      trigger: (scheduledAt) => job.trigger(scheduledAt),
      stop: () => job.stop(),
    };
    await use(worker);
    await locker.close();
  },
});

await describeWithServer("redis-7", "jobs --run", () => {
  test("repeats a failed run, exits with its result, and repeats a success only with --yes", async ({
    worker,
  }) => {
    worker.work = () => Promise.reject(new Error("the provider is \u001B[31mdown"));
    await expect(worker.trigger(new Date(LAST_NIGHT))).rejects.toThrow("provider");

    const failed = await worker.jobs("--run", "invoices");
    expect(failed).toMatchObject({ code: 1, stdout: "" });
    expect(failed.stderr).toMatch(
      /repeat .* scheduled for 2026-01-01T03:00:00Z[^]*started on [^]* failed on .*provider/,
    );
    expect(failed.stderr).not.toContain("\u001B");

    worker.work = () => undefined;
    expect((await worker.jobs("--pause", "invoices", "--for", "12h", "--reason", "audit")).stdout).toContain(
      "for 12h",
    );
    const repaired = await worker.jobs("--run", "invoices", "--json");
    const printed = JSON.parse(repaired.stdout) as { jobs: { runs: unknown[] }[] };
    await expectDocumented("jobs", printed);
    expect([repaired.code, printed.jobs[0], printed.jobs[0]?.runs[0]]).toMatchObject([
      0,
      {
        problems: [],
        pauseReason: "audit",
        pausedBy: expect.stringContaining("@"),
        pausedUntil: expect.any(String),
      },
      {
        outcome: "succeeded",
        repeatOf: "2026-01-01T03:00:00.000Z",
        requestedBy: expect.stringContaining("@"),
      },
    ]);

    const again = ["--run", "invoices", "--scheduled-at", "2026-01-01 12:00:00"];
    expect(await worker.jobs(...again)).toMatchObject({
      code: 64,
      stderr: expect.stringContaining("add --yes"),
    });
    expect(await worker.jobs(...again, "--yes")).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("succeeded"),
    });
    expect(worker.runs.map(({ scheduledAt }) => scheduledAt)).toEqual(
      Array.from({ length: 4 }, () => new Date(LAST_NIGHT)),
    );
  });

  test("says what Ctrl-C leaves behind, and why nothing ran", async ({ worker }) => {
    let finish = (): void => undefined;
    worker.work = () => new Promise<void>((resolve) => (finish = resolve));
    const waiting = worker.start("jobs", "--run", "invoices");
    await waitUntil({ what: "the start", timeoutMs: 20_000 }, async () =>
      waiting.stderr().includes("started on"),
    );
    expect(await worker.jobs("--run", "invoices")).toMatchObject({
      code: 75,
      stderr: expect.stringContaining("running on"),
    });
    waiting.signal("SIGINT");
    expect([await waiting.exited, waiting.stderr()]).toEqual([130, expect.stringContaining("keeps running")]);

    finish();
    await worker.stop();
    expect(await worker.jobs("--run", "invoices", "--wait", "2s")).toMatchObject({
      code: 69,
      stderr: expect.stringContaining("No host that schedules it seems to be alive"),
    });
    expect(worker.runs).toHaveLength(1);

    const due = new Date(Date.now() - 60_000);
    const cron = ["--cron", `${due.getUTCMinutes()} ${due.getUTCHours()} * * *`, "--time-zone", "UTC"];
    await worker.start("run", "--key", "backup", ...cron, "--", "true").exited;
    expect(await worker.jobs("--run", "backup")).toMatchObject({
      code: 64,
      stderr: expect.stringMatching(/started by cron.*quorum-lock run --key backup -- COMMAND/),
    });
  });
});
