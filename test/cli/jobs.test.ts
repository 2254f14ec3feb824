// `run --cron`, `run --timeout`, and the command `jobs`, on a SQLite file of their own for each test.
import { join } from "node:path";
import { expect } from "vitest";
import { waitUntil } from "../tools/servers/wait-until.js";
import { test, type RunningCli } from "./running-cli.js";

type Cli = (args: readonly string[], options: { readonly env: Record<string, string> }) => RunningCli;

function commandsIn(cli: Cli, folder: string, variables: Record<string, string> = {}) {
  const env = { QUORUM_LOCK_BACKENDS: `sqlite:${join(folder, "locks.db")}`, TZ: "UTC", ...variables };
  const finish = async (...args: readonly string[]) => {
    const running = cli(args, { env });
    return { code: await running.exited, stdout: running.stdout(), stderr: running.stderr() };
  };
  return {
    env,
    run: (...args: readonly string[]) => finish("run", "--key", "backup", ...args),
    jobs: (...args: readonly string[]) => finish("jobs", ...args),
  };
}

/** A daily schedule that was due some minutes ago, in a zone that is `offsetHours` ahead of UTC. */
function dueAgo(minutes: number, offsetHours = 0): string {
  const due = new Date(Date.now() - minutes * 60_000 + offsetHours * 3_600_000);
  return `${due.getUTCMinutes()} ${due.getUTCHours()} * * *`;
}

test("--cron runs the command once for the last scheduled time in the host's zone, and stores the schedule", async ({
  cli,
  folder,
}) => {
  const { run, jobs } = commandsIn(cli, folder, { TZ: "Asia/Tokyo" });
  const cron = dueAgo(1, 9);

  expect(await run("--cron", cron, "--", "echo", "ran")).toEqual({ code: 0, stdout: "ran\n", stderr: "" });
  expect(await run("--cron", cron, "--", "echo", "ran")).toEqual({ code: 0, stdout: "", stderr: "" });

  const printed = JSON.parse((await jobs("backup", "--json")).stdout) as { jobs: { nextRunAt: string }[] };
  expect(printed.jobs).toMatchObject([{ cron, timeZone: "Asia/Tokyo", state: "succeeded", problems: [] }]);
  expect(Date.parse(printed.jobs[0]?.nextRunAt ?? "") - Date.now()).toBeGreaterThan(23 * 3_600_000);
});

test("--cron rejects a schedule that does not match the crontab, and warns of a different one", async ({
  cli,
  folder,
}) => {
  const { run } = commandsIn(cli, folder);

  const mismatch = await run("--cron", dueAgo(1), "--time-zone", "Asia/Tokyo", "--", "echo", "ran");
  expect(mismatch).toMatchObject({
    code: 64,
    stdout: "",
    stderr: expect.stringContaining("over an hour ago"),
  });
  const eventBridge = await run("--cron", "0 3 * * ? *", "--", "echo", "ran");
  expect(eventBridge).toMatchObject({
    code: 64,
    stderr: expect.stringMatching(/--cron must be .*EventBridge/),
  });

  await run("--cron", dueAgo(5), "--", "true");
  expect((await run("--cron", dueAgo(1), "--", "true")).stderr).toContain("has a different schedule on");
});

test("a superseded run has an exit code of its own, unlike one that ran", async ({ cli, folder }) => {
  const { run } = commandsIn(cli, folder);
  const nowS = Math.floor(Date.now() / 1_000);
  const at = (secondsAgo: number) =>
    run("--scheduled-at", String(nowS - secondsAgo), "--skipped-code", "9", "--", "true");

  const codes = [];
  for (const secondsAgo of [30, 10, 20, 30]) codes.push((await at(secondsAgo)).code);

  expect(codes).toEqual([0, 0, 79, 9]);
});

test("--timeout kills the whole process group, releases the lock and records the failure", async ({
  cli,
  folder,
}) => {
  const { run, jobs } = commandsIn(cli, folder);
  const stubborn = ["sh", "-c", 'trap "" TERM; sleep 60 & echo $!; wait'];

  const { code, stdout, stderr } = await run(
    "--once-per",
    "1h",
    "--timeout",
    "300ms",
    "--kill-grace",
    "100ms",
    "--",
    ...stubborn,
  );

  expect([code, stderr]).toEqual([124, expect.stringContaining("timed out after 300ms")]);
  const isGone = async (): Promise<boolean> => {
    try {
      return !process.kill(Number(stdout), 0);
    } catch {
      return true;
    }
  };
  await waitUntil({ what: "the end of the child", timeoutMs: 10_000 }, isGone);
  expect(await jobs()).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/^backup +timed out +T [^]*^backup: timed out after 300ms$/m),
  });
  expect((await run("--wait", "0", "--", "true")).code).toBe(0);
});

test("jobs marks the recent results, and jobs NAME lists the runs", async ({ cli, folder }) => {
  const { run, jobs } = commandsIn(cli, folder);
  const nowS = Math.floor(Date.now() / 1_000);
  for (const [i, code] of [0, 7, 0].entries())
    await run("--scheduled-at", String(nowS - 10 + i), "--", "sh", "-c", `exit ${code}`);

  expect(await jobs()).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(
      /^NAME +STATUS +RECENT +LAST RUN +HOST +NEXT RUN\nbackup +ok +\.F\. +\w+ ago /,
    ),
  });
  expect((await jobs("backup")).stdout).toMatch(
    /Last failure: .*exit code 7\n\nSCHEDULED .*\n.* ok .*\n.* failed .*\n {2}exit code 7\n.* ok /,
  );
  expect(await jobs("backpu")).toMatchObject({ code: 1, stderr: expect.stringContaining('no job "backpu"') });
});

test("check mentions a failing job without changing its exit code", async ({ cli, folder }) => {
  const { env, run } = commandsIn(cli, folder);
  await run("--once-per", "1h", "--", "false");

  const check = cli(["check"], { env });

  expect(await check.exited).toBe(0);
  expect(check.stdout()).toMatch(
    /warning +jobs +1 of 1 job needs attention: backup \(failed\)[^]*run quorum-lock jobs/,
  );
});
