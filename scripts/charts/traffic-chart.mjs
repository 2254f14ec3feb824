/** Draws the wait and the refusals against the offered load, with a row of panels for each workload. */
import { heading, LIGHT, renderSvg, TEXT, WIDTH } from "./render-svg.mjs";

const OURS = "quorum-lock";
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
  // A workload with a single row has no curve.
  const names = [...new Set(results.map(({ workload }) => workload))].filter(
    (name) => results.filter(({ workload }) => workload === name).length > 1,
  );
  const workloads = names.map((name, i) => ({
    ...workloadOf(name, results),
    top: ROWS_TOP + i * ROW_HEIGHT,
  }));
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
    legend: workloads.map(({ lines, top }) => ({
      data: lines,
      right: 24,
      itemGap: 28,
      top,
      textStyle: { ...TEXT, fontSize: SMALL.fontSize },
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
      panel.lines.map((line) => ({ ...lineOf(line, panel), xAxisIndex: i, yAxisIndex: i })),
    ),
  });
}

/** The title names the peer's servers. A line of ours on other servers has those in its name. */
function workloadOf(name, results) {
  const own = results.filter(({ workload }) => workload === name);
  const { servers } = own.find(({ lock }) => lock !== OURS);
  const runs = own.map((run) => ({
    ...run,
    line: run.servers === servers ? run.lock : `ours, ${run.servers}`,
  }));
  return { title: `${name}, on ${servers}`, runs, lines: [...new Set(runs.map(({ line }) => line))] };
}

/** The peer's line is dashed, so that ours shows through where they coincide. */
function lineOf(name, { runs, column }) {
  const points = runs.filter(({ line }) => line === name);
  const isOurs = points[0].lock === OURS;
  const ourColor = name === OURS ? LIGHT.accent : LIGHT.text;
  return {
    type: "line",
    name,
    silent: true,
    symbol: "circle",
    color: isOurs ? ourColor : LIGHT.muted,
    lineStyle: { type: isOurs ? "solid" : "dashed" },
    data: points.map((run) => [run["calls/s"], run[column]]),
  };
}
