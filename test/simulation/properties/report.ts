/** Turns a violation into a message that fits on a screen. */
import type { History } from "./history.js";
import type { Property } from "./properties.js";

const MAX_LINES = 30;

export function report({ log, scenario }: History, property: Property, violation: string): string {
  const left = log.length - MAX_LINES;
  const lines = left > 0 ? [...log.slice(0, MAX_LINES), `and ${left} more lines`] : log;
  const servers = scenario.servers.map(({ kind }, index) => `b${index + 1} (${kind})`).join(", ");
  // No string in a scenario has a quote or a dollar sign.
  const replay = `QL_SCENARIO='${JSON.stringify(scenario)}' npm test -- test/simulation/properties/replay`;
  return [
    `Not true: ${property}.`,
    violation,
    "",
    `Servers: ${servers}`,
    ...lines,
    "",
    `Replay: ${replay}`,
  ].join("\n");
}
