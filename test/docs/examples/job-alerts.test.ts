/** The alerts for scheduled jobs, played through `promtool` over hours of made-up series. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { resolveServer } from "../../../scripts/servers.mjs";
import { describeWithServer } from "../../tools/servers/needs.js";

const ALERTS = fileURLToPath(new URL("../../../examples/prometheus-alerts.yaml", import.meta.url));
const FAR = 1_000_000;

/** The series of one pod. Each value stands for one minute, and times are in seconds from the first one. */
function pod(namespace: string, name: string, values: Readonly<Record<string, string>>): readonly object[] {
  const labels = `{namespace="${namespace}",job="worker",instance="${name}",pod="${name}",dlock_job="invoices"}`;
  return Object.entries(values).map(([metric, series]) => ({
    series: `dlock_job_${metric}${labels}`,
    values: series,
  }));
}

const [FAILURE, SUCCESS, NEXT] = ["last_failure", "last_success", "next_run"].map(
  (name) => `${name}_timestamp_seconds`,
) as [string, string, string];

const SCENARIOS: readonly (readonly [string, readonly object[], readonly string[]])[] = [
  ["a healthy job", pod("prod", "a", { [SUCCESS]: "60x90", [FAILURE]: "1x90", [NEXT]: `${FAR}x90` }), []],
  [
    "a failing job next to a healthy staging",
    [...pod("prod", "a", { [FAILURE]: "1x90" }), ...pod("staging", "b", { [SUCCESS]: "60x90" })],
    ["ScheduledJobFailed"],
  ],
  [
    "an overdue job next to a healthy staging",
    [...pod("prod", "a", { [NEXT]: "600x90" }), ...pod("staging", "b", { [NEXT]: `${FAR}x90` })],
    ["ScheduledJobOverdue"],
  ],
  [
    "a job without workers next to a healthy staging",
    [...pod("prod", "a", { [NEXT]: `${FAR}x30 stale` }), ...pod("staging", "b", { [NEXT]: `${FAR}x90` })],
    ["ScheduledJobHasNoWorker"],
  ],
  [
    "a rollout that replaces the pod",
    [...pod("prod", "a", { [NEXT]: `${FAR}x30 stale` }), ...pod("prod", "b", { [NEXT]: `_x33 ${FAR}x60` })],
    [],
  ],
  ["a job that skips runs", pod("prod", "a", { skipped: "1x90" }), ["ScheduledJobSkipped"]],
];

await describeWithServer("prometheus", "the alerts for", (name) => {
  test.for(SCENARIOS)("%s are as expected", async ([, series, expected]) => {
    const found = await resolveServer(name);
    if ("missing" in found) throw new Error(found.missing);
    const folder = mkdtempSync(join(tmpdir(), "quorum-lock-alerts-"));
    const file = join(folder, "test.json");
    const expectedSamples = expected.map((alert) => ({
      labels: `{alertname="${alert}",namespace="prod"}`,
      value: 1,
    }));
    const query = {
      expr: 'count by (alertname, namespace) (ALERTS{alertstate="firing"})',
      eval_time: "90m",
      exp_samples: expectedSamples,
    };
    const tests = [{ interval: "1m", input_series: series, promql_expr_test: [query] }];
    writeFileSync(file, JSON.stringify({ rule_files: [ALERTS], tests }));

    const { status, stdout, stderr } = spawnSync(
      join(dirname(found.command), "promtool"),
      ["test", "rules", file],
      { encoding: "utf8" },
    );
    rmSync(folder, { recursive: true });

    expect(status, stdout + stderr).toBe(0);
  });
});
