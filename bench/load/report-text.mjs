/** The report of a run, for people. */
import { table } from "../../dist/operator/cli/output/table.js";
import { formatMs } from "../../dist/core/errors/format.js";

const HOST_WAS_BOTTLENECK = `This host was the bottleneck, not the servers: the benchmark's process had almost no
idle time, so the times above include its own delays. Lower the load, or stop other
programs on this host. To find the servers' limit, run several benchmarks at once,
on more cores or hosts, and add up their rates.`;

export function reportText(report) {
  const { granted, grantedLate, seconds, locksPerSecond, refused, waitMs, host } = report;
  const reasons = Object.entries(report.refusals).map(([code, count]) => `${count} ${code}`);
  const verdict = (violations) => {
    if (granted === 0) return "not checked, because no lock was granted";
    return violations === 0 ? "passed" : `FAILED for ${violations} of ${granted} locks`;
  };

  const late = grantedLate === 0 ? "" : `, and ${grantedLate} later`;
  const totals = [
    [
      "Rate",
      `${locksPerSecond} locks/s (${granted - grantedLate} in ${seconds}s${late}${report.interrupted ? ", interrupted" : ""})`,
    ],
    ["Refused calls", refused === 0 ? "0" : `${refused} (${reasons.join(", ")})`],
    ["Lost leases", `${report.lost}`],
    ["This process", `busy ${host.busyPercent}% of the time`],
    ["Its CPU time", host.cpuMsPerLock === null ? "–" : `${host.cpuMsPerLock} ms per lock`],
  ];
  const times = [
    ["Milliseconds", ...Object.keys(waitMs), "samples"],
    rowOf("wait for a granted lock", waitMs, granted),
    ...report.servers.map(({ backend, state, latencyMs, samples }) =>
      rowOf(`operation on ${backend}${stateNote(state)}`, latencyMs, samples),
    ),
  ];
  const checks = [
    ["No holders overlapped", verdict(report.overlaps)],
    ["Fencing tokens rose", verdict(report.staleTokens)],
  ];
  const sections = [totals, times, checks].map(table);
  if (host.isBottleneck) sections.push(HOST_WAS_BOTTLENECK);
  return `\n${sections.join("\n\n")}`;
}

/** @param {import("./apply-load.mjs").Plan} plan */
export function planText({ durationMs, rate, callers, keys, holdMs }) {
  const load = callers === undefined ? `${counted(rate, "call")}/s` : counted(callers, "caller");
  return `${load} for ${formatMs(durationMs)} on ${counted(keys, "key")}, holding each lock for ${formatMs(holdMs)}`;
}

function stateNote(state) {
  if (state === "voting") return "";
  return ` (${state === "blank" ? "no lock data" : state})`;
}

function rowOf(name, percentiles, samples) {
  return [name, ...Object.values(percentiles), samples].map((cell) => String(cell ?? "–"));
}

function counted(count, noun) {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}
