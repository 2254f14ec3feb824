/** Draws the wait and the refusals against the offered load, with a row of panels for each workload. */
import { heading, LIGHT, renderSvg, TEXT, WIDTH } from "./render-svg.mjs";

const FIGURES = [
  { column: "median wait, ms", label: "Median wait, ms" },
  { column: "p95, ms", label: "95th percentile, ms" },
  { column: "refused, %", label: "Refused, %" },
];
const ROWS_TOP = 72;
const ROW_HEIGHT = 190;
const PANEL_WIDTH = WIDTH / FIGURES.length;
const SMALL = { color: LIGHT.muted, fontSize: 12 };

export function trafficChart(results) {
  const workloads = [...new Set(results.map(({ workload }) => workload))].map((name, i) => {
    const runs = results.filter(({ workload }) => workload === name);
    const locks = [...new Set(runs.map(({ lock }) => lock))];
    return { title: `${name}, on ${runs[0].servers}`, runs, locks, top: ROWS_TOP + i * ROW_HEIGHT };
  });
  const panels = workloads.flatMap((workload) =>
    FIGURES.map((figure, i) => ({ ...workload, ...figure, left: i * PANEL_WIDTH })),
  );

  return renderSvg(ROWS_TOP + workloads.length * ROW_HEIGHT, {
    title: [
      heading(
        "Calls that arrive at random",
        "By calls offered per second; lower is better. Each panel has its own scale.",
      ),
      ...workloads.map(({ title, top }) => ({ text: title, left: 8, top, textStyle: TEXT })),
    ],
    legend: workloads.map(({ locks, top }) => ({
      data: locks,
      right: 24,
      itemGap: 28,
      top,
      textStyle: TEXT,
    })),
    grid: panels.map(({ left, top }) => ({
      left: left + 44,
      top: top + 56,
      width: PANEL_WIDTH - 70,
      height: ROW_HEIGHT - 94,
    })),
    xAxis: panels.map(({ runs }, i) => ({
      gridIndex: i,
      min: "dataMin",
      max: "dataMax",
      axisLabel: { ...SMALL, formatter: "{value}/s", customValues: runs.map((run) => run["calls/s"]) },
      axisLine: { show: false },
      axisTick: { show: false },
      splitLine: { show: false },
    })),
    yAxis: panels.map(({ label }, i) => ({
      gridIndex: i,
      name: label,
      nameTextStyle: { ...SMALL, align: "left" },
      splitNumber: 3,
      minInterval: 1,
      axisLabel: SMALL,
      axisLine: { show: false },
      axisTick: { show: false },
      splitLine: { lineStyle: { color: LIGHT.neutral, opacity: 0.4 } },
    })),
    series: panels.flatMap((panel, i) =>
      panel.locks.map((lock) => ({ ...lineOf(lock, panel), xAxisIndex: i, yAxisIndex: i })),
    ),
  });
}

/** The peer's line is dashed, so that ours shows through where they coincide. */
function lineOf(lock, { runs, column }) {
  const isOurs = lock === "quorum-lock";
  return {
    type: "line",
    name: lock,
    silent: true,
    symbol: "circle",
    color: isOurs ? LIGHT.accent : LIGHT.muted,
    lineStyle: { type: isOurs ? "solid" : "dashed" },
    data: runs.filter((run) => run.lock === lock).map((run) => [run["calls/s"], run[column]]),
  };
}
