import { stripVTControlCharacters } from "node:util";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { jobDetailText, jobListText, jobText } from "../../../../../src/operator/cli/output/job-text.js";
import { jobRow } from "../../../../../src/operator/diagnosis/job-summary.js";
import { roughMs } from "../../../../../src/operator/diagnosis/text.js";
import type { JobReport, RunReport } from "../../../../../src/jobs/records/job-report.js";

const terminal = vi.hoisted(() => ({ isOpen: false }));
vi.mock("node:tty", () => ({ isatty: () => terminal.isOpen }));

const NOW_MS = Date.parse("2027-02-02T10:00:00Z");
const HOUR_MS = 3_600_000;
const at = (offsetMs: number): Date => new Date(NOW_MS + offsetMs);
const { columns } = process.stdout;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"], now: NOW_MS });
  vi.stubEnv("TZ", "UTC");
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
  terminal.isOpen = false;
  process.stdout.columns = columns;
});

function openTerminal(width: number): void {
  terminal.isOpen = true;
  process.stdout.columns = width;
  vi.stubEnv("TERM", "xterm");
  vi.stubEnv("NO_COLOR", "");
}

function run(more: Partial<RunReport> = {}): RunReport {
  const times = {
    scheduledAt: at(-7 * HOUR_MS),
    startedAt: at(-7 * HOUR_MS),
    endedAt: at(12_000 - 7 * HOUR_MS),
  };
  return { ...times, outcome: "succeeded", attempt: 1, label: "web-1:4121", missed: 0, ...more } as RunReport;
}

function job(name: string, runs: readonly RunReport[], more: Partial<JobReport> = {}): JobReport {
  const [last] = runs;
  const schedule = { cron: "0 3 * * *", timeZone: "UTC", nextRunAt: at(17 * HOUR_MS) };
  const lastFailure = runs.find(({ outcome }) => outcome === "failed");
  const problems = last?.outcome === "failed" ? ["failed"] : [];
  return {
    lastRun: last,
    ...schedule,
    name,
    state: last?.outcome ?? "scheduled",
    problems,
    lastFailure,
    runs,
    ...more,
  } as JobReport;
}

const FAILED = run({ outcome: "failed", reason: "ENOSPC" });

test("the overview lists problems first, and says why below the table", () => {
  const jobs = [
    job("backup", [run(), FAILED]),
    job("new", []),
    job("sync", [run({ outcome: "running", endedAt: undefined }), FAILED], { problems: ["failed"] }),
    job("usage", [run()], { problems: ["overdue"], nextRunAt: at(-HOUR_MS) }),
  ];

  expect(jobListText(jobs.map(jobRow))).toBe(`\
NAME    STATUS                   RECENT  LAST RUN  HOST        NEXT RUN
sync    running after a failure  FR      7h ago    web-1:4121  in 17h
usage   overdue                  .       7h ago    web-1:4121  1h late
backup  ok                       F.      7h ago    web-1:4121  in 17h
new     not run yet                      -         -           in 17h

sync: failed: ENOSPC
usage: overdue: no host has started the run of 09:00:00

Recent runs, oldest first: . ok, F failed, R running.
For details, run quorum-lock jobs NAME. All times are UTC.`);
});

test("the history shows which scheduled time a manual run repeated", () => {
  const repeat = run({
    scheduledAt: undefined,
    repeatOf: FAILED.scheduledAt,
    startedAt: at(-3_000),
    endedAt: at(0),
  });

  expect(jobDetailText(job("invoices", [repeat, FAILED]))).toContain(`\
SCHEDULED  RESULT  STARTED   TOOK  HOST        ATTEMPT
repeat     ok      09:59:57  3s    web-1:4121  1
  repeats the run of 03:00:00
03:00:00   failed  03:00:00  12s   web-1:4121  1
  ENOSPC
`);
});

test("a next run in the past is marked as late, even before it counts as overdue", () => {
  expect(jobText(job("report", [], { nextRunAt: at(-5_000) }))).toBe("not run yet; next run 5s late");
  expect(jobText(job("report", [], { nextRunAt: at(60_000) }))).toBe("not run yet; next run in 1m");
});

test.skipIf(process.platform === "win32").each([
  ["Asia/Tokyo", "Asia/Tokyo"],
  ["XYZ-3", "UTC+03:00"],
])("with TZ=%s, the output says that its times are %s", (zone, shown) => {
  vi.stubEnv("TZ", zone);
  const failed = job("report", [FAILED]);
  for (const text of [jobListText([jobRow(failed)]), jobDetailText(failed)])
    expect(text).toContain(`All times are ${shown}.`);
});

test.each([40, 60, 80, 120])(
  "the overview fits a terminal of %i columns, and stays aligned with wide characters",
  (width) => {
    openTerminal(width);
    const failed = run({
      outcome: "failed",
      reason: "请求超时 ".repeat(40),
      label: "billing-7d9f8c6b5-x2k4q.eu-west-1.internal:1",
    });
    const names = ["月次請求書".repeat(20), "🚀".repeat(50), `${"tenant/".repeat(30)}42`, "é"];

    const text = jobListText(names.map((name) => jobRow(job(name, Array(10).fill(failed)))));

    const lines = stripVTControlCharacters(text).split("\n");
    // Independent of `widthOf`: each of these characters takes two columns.
    const padded = lines.map((line) => line.replace(/[\p{Script=Han}🚀]/gu, "##"));
    expect(Math.max(...padded.map((line) => line.length))).toBeLessThanOrEqual(width);
    expect(padded.slice(1, 5).map((line) => line.indexOf("failed"))).toEqual(
      Array(4).fill(padded[0]?.indexOf("STATUS")),
    );
    expect(lines[1]).toMatch(/^tenant\/.*….*42 /);
    expect(text).toContain("\x1b[31mfailed\x1b[39m");
  },
);

test("in a pipe, names are complete and there are no colours", () => {
  const name = "x".repeat(300);
  const text = jobListText([jobRow(job(name, [FAILED]))]);
  expect(text).toContain(`\n${name}  failed`);
  expect(text).not.toContain("\x1b");
});

test("no untrusted text can send control characters to the terminal, or add a line", () => {
  const evil = "a\x1b]0;title\x07\x9b2J\r\nFAKE\u202e\u2028\x00";
  const failed = run({ outcome: "failed", reason: evil, label: evil });
  const skipped = run({ outcome: "skipped", reason: evil, label: evil });
  const report = job(evil, [failed, skipped], {
    problems: ["failed", "hung", "skipped", "corrupt"],
    corruption: evil,
    cron: evil,
    timeZone: evil,
  });

  for (const text of [jobListText([jobRow(report)]), jobDetailText(report), jobText(report)]) {
    expect(text.replaceAll("\n", "")).not.toMatch(/[\p{C}\p{Zl}]/u);
    expect(text).not.toMatch(/^FAKE/m);
  }
});

test.each([
  [-5, "0s"],
  [999, "0s"],
  [59_400, "59s"],
  [119 * 60_000, "1h59m"],
  [12 * HOUR_MS - 1_000, "12h"],
  [17.4 * HOUR_MS, "17h"],
  [400 * 24 * HOUR_MS, "400d"],
])("%i ms is roughly %s", (ms, text) => expect(roughMs(ms)).toBe(text));

test.each([
  [1, "1 run"],
  [3, "3 runs"],
  [9, "at least 9 runs"],
])("a run that has caused %i skips shows its age and what it has blocked", (count, blocked) => {
  const lastRun = run({ outcome: "running", endedAt: undefined });
  const skips = Array.from({ length: count }, (_, i) =>
    run({ outcome: "skipped", scheduledAt: at(-i * 60_000) }),
  );
  const row = jobRow(job("sync", [...skips, lastRun], { lastRun, state: "running", problems: ["skipped"] }));

  expect(row.status).toEqual({ text: "running for 7h", tone: "bad" });
  expect(row.problems).toEqual([`still running on web-1:4121 after 7h, and has blocked ${blocked}`]);
});

test("a run that started late has also blocked the time that passed while it was starting", () => {
  const lastRun = run({ outcome: "running", scheduledAt: at(-12_000), startedAt: at(-10_000) });
  const runs = [run({ outcome: "skipped", scheduledAt: at(-11_000) }), lastRun];
  const row = jobRow(job("sync", runs, { lastRun, state: "running", problems: ["skipped"] }));

  expect(row.problems).toEqual(["still running on web-1:4121 after 10s, and has blocked 1 run"]);
});
