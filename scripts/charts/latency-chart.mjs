/** Draws the latency that each lock adds, with one panel for each number of callers. */
import { heading, LIGHT, renderSvg, TEXT, WIDTH } from "./render-svg.mjs";

const NAMES_WIDTH = 200;
/** Room for the figure at the end of the longest bar. */
const FIGURE_WIDTH = 75;
const BARS_TOP = 90;
const ROW_HEIGHT = 28;

export function latencyChart(results, title) {
  const locks = [...new Set(results.map(({ lock }) => lock))];
  const panels = [...new Set(results.map(({ callers }) => callers))];

  const panelWidth = (WIDTH - NAMES_WIDTH) / panels.length;
  const leftOf = (panel) => NAMES_WIDTH + panel * panelWidth;
  const height = locks.length * ROW_HEIGHT;

  return renderSvg(BARS_TOP + height + 12, {
    title: [
      heading(title, "Median, in milliseconds; lower is better. Each panel has its own scale."),
      ...panels.map((callers, i) => ({
        text: callers === 1 ? "One caller" : `${callers} callers`,
        left: leftOf(i),
        top: BARS_TOP - 20,
        padding: 0,
        textStyle: TEXT,
      })),
    ],
    grid: panels.map((_, i) => ({
      left: leftOf(i),
      top: BARS_TOP,
      width: panelWidth - FIGURE_WIDTH,
      height,
    })),
    xAxis: panels.map((_, i) => ({ gridIndex: i, show: false, min: 0, max: "dataMax" })),
    yAxis: panels.map((_, i) => ({
      gridIndex: i,
      type: "category",
      data: locks,
      inverse: true,
      axisLine: { show: false },
      axisLabel: { ...TEXT, show: i === 0 },
    })),
    series: panels.map((callers, i) => ({
      type: "bar",
      silent: true,
      xAxisIndex: i,
      yAxisIndex: i,
      data: results.filter((result) => result.callers === callers).map(barOf),
    })),
  });
}

function barOf({ lock, "added, ms": addedMs }) {
  return {
    value: [addedMs, lock],
    itemStyle: { color: lock === "quorum-lock" ? LIGHT.accent : LIGHT.neutral },
    label: { ...TEXT, show: true, position: "right", formatter: addedMs.toFixed(1) },
  };
}
