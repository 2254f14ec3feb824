/**
 * Draws the events of `npm run demo -- --record` as a sequence diagram, from the server's death to the
 * rejected write.
 */
import { LIGHT, renderSvg, TEXT } from "./render-svg.mjs";

/** Horizontal positions. */
const LANE = { frozen: 0, database: 1, next: 2 };
const ROW_HEIGHT = 38;
const TOP = 96;

export function fencingChart(recording) {
  const killedAt = recording.findIndex(({ event }) => event === "killed");
  const rejectedAt = recording.findIndex(({ code }) => code === "STALE_TOKEN");
  const killed = recording[killedAt];
  const events = recording.slice(killedAt + 1, rejectedAt + 1);
  const [first, second] = events.filter(({ event }) => event === "read");
  const rowOf = (name) => events.findIndex(({ event }) => event === name);
  const tokenOf = abbreviator(first.token, second.token);

  const arrows = events.flatMap(({ who, event, token, balance }, row) => {
    const lane = who === first.who ? LANE.frozen : LANE.next;
    switch (event) {
      case "read":
        return [arrow(lane, row, `locks, reads $${balance} with token ${tokenOf(token)}`)];
      case "wrote":
        return [arrow(lane, row, `writes $${balance} with token ${tokenOf(token)}`)];
      case "failed":
        return [arrow(lane, row, `writes with token ${tokenOf(first.token)}`, LIGHT.danger)];
      default:
        return [];
    }
  });

  return renderSvg(TOP + events.length * ROW_HEIGHT + 12, {
    title: {
      text: "A frozen holder can't overwrite the next one",
      subtext: `Recorded by npm run demo. ${killed.who} is already dead, so the other two servers grant the locks.`,
      left: 8,
      top: 8,
      textStyle: { ...TEXT, fontSize: 16 },
      subtextStyle: { ...TEXT, color: LIGHT.muted },
    },
    grid: { left: 80, right: 50, top: TOP, bottom: 12 },
    xAxis: {
      type: "category",
      data: [`Worker ${first.who}`, "PostgreSQL", `Worker ${second.who}`],
      position: "top",
      boundaryGap: false,
      axisLine: { show: false },
      axisTick: { show: false },
      axisLabel: { ...TEXT, fontWeight: "bold" },
      splitLine: { show: true, lineStyle: { color: LIGHT.neutral, width: 2 } },
    },
    yAxis: {
      type: "category",
      data: events.map(({ atMs }) => `${((atMs - first.atMs) / 1_000).toFixed(1)} s`),
      inverse: true,
      axisLine: { show: false },
      axisTick: { show: false },
      axisLabel: { ...TEXT, color: LIGHT.muted, margin: 24 },
    },
    series: [
      { type: "scatter", markLine: { silent: true, symbol: ["none", "arrow"], data: arrows } },
      notes(LANE.frozen, LIGHT.accent, [
        [rowOf("frozen"), "freezes until its lock has expired"],
        [rowOf("resumed"), "resumes, and carries on"],
      ]),
      notes(LANE.database, LIGHT.danger, [[rowOf("failed"), `rejected: ${events.at(-1).code}`]]),
    ],
  });
}

/** Drops the leading digits that both tokens share, so that what remains is still in the right order. */
function abbreviator(older, newer) {
  const shared = String(older)
    .split("")
    .findIndex((digit, i) => digit !== String(newer)[i]);
  return (token) => `…${String(token).slice(shared)}`;
}

function arrow(lane, row, text, color = LIGHT.text) {
  const label = { ...TEXT, color, position: "middle", formatter: text };
  return [
    { coord: [lane, row], label, lineStyle: { color, type: "solid", width: 1.5 } },
    { coord: [LANE.database, row] },
  ];
}

/** Labelled points on a lane, joined by a bar. */
function notes(lane, color, rows) {
  return {
    type: "line",
    silent: true,
    color,
    symbol: "circle",
    symbolSize: 10,
    lineStyle: { width: 10 },
    label: { ...TEXT, color, show: true, position: "right", fontWeight: "bold", formatter: "{b}" },
    data: rows.map(([row, name]) => ({ name, value: [lane, row] })),
  };
}
