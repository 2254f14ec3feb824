/** Renders an ECharts option as an SVG file that follows the reader's light or dark mode. */
import { init } from "echarts";

/** GitHub's colours. */
export const LIGHT = {
  background: "#ffffff",
  text: "#1f2328",
  muted: "#59636e",
  neutral: "#afb8c1",
  accent: "#0969da",
  danger: "#cf222e",
};
const DARK = {
  background: "#0d1117",
  text: "#f0f6fc",
  muted: "#9198a1",
  neutral: "#59636e",
  accent: "#4493f8",
  danger: "#ff7b72",
};

export const WIDTH = 760;
export const TEXT = { color: LIGHT.text, fontSize: 14 };

/** A chart's main title. */
export function heading(text, subtext) {
  return {
    text,
    subtext,
    left: 8,
    top: 8,
    textStyle: { ...TEXT, fontSize: 16 },
    subtextStyle: { ...TEXT, color: LIGHT.muted },
  };
}

/** `option` may only use the colours of {@link LIGHT}. */
export function renderSvg(height, option) {
  const chart = init(null, null, { renderer: "svg", ssr: true, width: WIDTH, height });
  chart.setOption({
    animation: false,
    // An image only knows the system's mode. With its own background, it stays legible on a page in the other
    // mode.
    backgroundColor: LIGHT.background,
    textStyle: { fontFamily: "Helvetica, Arial, sans-serif" },
    ...option,
  });
  const svg = chart.renderToSVGString();
  chart.dispose();

  const rules = Object.keys(LIGHT).flatMap((name) =>
    ["fill", "stroke"].map((paint) => `[${paint}="${LIGHT[name]}"]{${paint}:${DARK[name]}}`),
  );
  return svg.replace(
    "</svg>",
    `<style>@media (prefers-color-scheme:dark){${rules.join("")}}</style>\n</svg>\n`,
  );
}
