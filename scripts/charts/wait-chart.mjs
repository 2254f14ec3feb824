/** Draws the percentiles of the wait, for `npm run bench -- --svg`. */
import { heading, LIGHT, renderSvg, TEXT } from "./render-svg.mjs";

export function waitChart({ waitMs, locksPerSecond, refused, interrupted, seconds }, load) {
  return renderSvg(240, {
    title: heading(
      `Wait for a granted lock, in milliseconds${interrupted ? ` (interrupted after ${seconds}s)` : ""}`,
      `${load}: ${locksPerSecond} locks/s, ${refused} refused`,
    ),
    grid: { left: 56, right: 75, top: 70, bottom: 12 },
    xAxis: { show: false, min: 0, max: "dataMax" },
    yAxis: {
      type: "category",
      data: Object.keys(waitMs),
      inverse: true,
      axisLine: { show: false },
      axisLabel: TEXT,
    },
    series: {
      type: "bar",
      silent: true,
      data: Object.values(waitMs),
      itemStyle: { color: LIGHT.accent },
      label: { ...TEXT, show: true, position: "right" },
    },
  });
}
