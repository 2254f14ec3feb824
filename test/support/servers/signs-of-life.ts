// Reports when the system sends the next TCP keepalive on each connection of this machine.
import { readFileSync } from "node:fs";

const ESTABLISHED = "01";
const KEEPALIVE = 2;

/**
 * Seconds until the next keepalive, for each open connection to a local port; Infinity for none. Linux only.
 */
export function signsOfLife(port: number): readonly number[] {
  const lines = readFileSync("/proc/net/tcp", "utf8").trim().split("\n").slice(1);
  const connections = lines.map((line) => {
    const [, , remote = "", state, , timer = ""] = line.trim().split(/\s+/);
    const [kind, hundredths = 0] = timer.split(":").map((hex) => Number.parseInt(hex, 16));
    const dueInSeconds = kind === KEEPALIVE ? hundredths / 100 : Number.POSITIVE_INFINITY;
    return { port: Number.parseInt(remote.split(":")[1] ?? "", 16), state, dueInSeconds };
  });
  return connections
    .filter((each) => each.port === port && each.state === ESTABLISHED)
    .map(({ dueInSeconds }) => dueInSeconds);
}
