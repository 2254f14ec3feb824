/** A human-readable trace of a world, with a lane for each client and backend. */
import type { TraceLine } from "./kernel.js";

const MARKS: { readonly [Kind in TraceLine["kind"]]: string } = {
  fault: "X",
  send: ">",
  execute: "*",
  reply: "<",
  lease: "#",
  write: "w",
  phase: "-",
};

/** One line of the full trace, always the same for the same world. */
export function traceText({ atMs, lane, text }: TraceLine): string {
  return `${atMs.toFixed(3).padStart(10)} ${lane.padEnd(8)} ${text}`;
}

/** Every lane in the order of clients, then backends. */
function lanesOf(lines: readonly TraceLine[]): readonly string[] {
  const lanes = [...new Set(lines.map(({ lane }) => lane))].filter((lane) => lane !== "world");
  const rank = (lane: string): number =>
    (lane.startsWith("c") ? 0 : lane.startsWith("b") ? 2 : 1) * 1_000 + Number(lane.replace(/\D/g, ""));
  return lanes.sort((a, b) => rank(a) - rank(b));
}

/** Formats the lines of these kinds, each with a mark in the column of its lane. */
export function timelineText(lines: readonly TraceLine[], kinds: ReadonlySet<TraceLine["kind"]>): string {
  const lanes = lanesOf(lines);
  const width = Math.max(3, ...lanes.map((lane) => lane.length)) + 1;
  const head = `${"ms".padStart(10)} ${lanes.map((lane) => lane.padEnd(width)).join("")}`;
  const rows = lines
    .filter(({ kind }) => kinds.has(kind))
    .map(({ atMs, lane, kind, text }) => {
      const columns = lanes.map((each) => (each === lane ? MARKS[kind] : "·").padEnd(width)).join("");
      return `${atMs.toFixed(3).padStart(10)} ${columns}${lane}: ${text}`;
    });
  return [head, ...rows].join("\n");
}
