/** Draws a comparison of libraries from bench/results.json, with one panel for each level of concurrency. */
import { LIGHT, renderSvg, TEXT, WIDTH } from "./render-svg.mjs";

const NAMES_WIDTH = 200;
/** Room for the figure at the end of the longest bar. */
const FIGURE_WIDTH = 75;
const BARS_TOP = 90;
const ROW_HEIGHT = 28;

export function throughputChart({ columns, rows }, { servers, title }) {
  const results = rows
    .map((row) => Object.fromEntries(columns.map((column, i) => [column, row[i]])))
    .filter((result) => result.servers === servers);
  const libraries = [...new Set(results.map(({ library }) => library))];
  const panels = [...new Set(results.map(({ concurrency }) => concurrency))];

  const panelWidth = (WIDTH - NAMES_WIDTH) / panels.length;
  const leftOf = (panel) => NAMES_WIDTH + panel * panelWidth;
  const height = libraries.length * ROW_HEIGHT;

  return renderSvg(BARS_TOP + height + 12, {
    title: [
      {
        text: title,
        subtext: "Locks per second; higher is better. Each panel has its own scale.",
        left: 8,
        top: 8,
        textStyle: { ...TEXT, fontSize: 16 },
        subtextStyle: { ...TEXT, color: LIGHT.muted },
      },
      ...panels.map((concurrency, i) => ({
        text: concurrency === 1 ? "One lock at a time" : `${concurrency} locks at a time`,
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
      data: libraries,
      inverse: true,
      axisLine: { show: false },
      axisLabel: { ...TEXT, show: i === 0, formatter: (name) => name.replaceAll("`", "") },
    })),
    series: panels.map((concurrency, i) => ({
      type: "bar",
      silent: true,
      xAxisIndex: i,
      yAxisIndex: i,
      data: results.filter((result) => result.concurrency === concurrency).map(barOf),
    })),
  });
}

function barOf({ library, "locks/s": rate }) {
  return {
    value: [rate, library],
    itemStyle: { color: library === "quorum-lock" ? LIGHT.accent : LIGHT.neutral },
    label: { ...TEXT, show: true, position: "right", formatter: rate.toLocaleString("en-US") },
  };
}
