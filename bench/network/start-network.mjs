/** Puts Redis servers a given round trip away. */
import { Redis } from "ioredis";
import { rounded } from "../figures.mjs";
import { measure } from "../measure.mjs";

const CALIBRATIONS = 3;
const PINGS_MS = 300;

/**
 * Resolves to a URL for each server. The proxy takes some time itself, so its delay is adjusted until a PING
 * takes `roundTripMs`. The table's caption shows how close that came.
 * @param {readonly { port: number }[]} servers @param {number} roundTripMs
 * @param {import("../tools.mjs").Tools} tools
 */
export async function startNetwork(servers, roundTripMs, tools) {
  const proxy = tools.startWorker(new URL("proxy.mjs", import.meta.url));
  const urls = [];
  for (const { port } of servers) urls.push(`redis://127.0.0.1:${await proxy.ask("listen", port)}`);

  const client = new Redis(urls[0]);
  const pingMs = async () => (await measure(() => client.ping(), { ms: PINGS_MS })).p50 / 1_000;
  try {
    let delayMs = 0;
    for (let i = 0; i < CALIBRATIONS; i++) {
      delayMs = Math.max(0, delayMs + roundTripMs - (await pingMs()));
      await proxy.ask("setDelay", delayMs);
    }
    tools.versions.add(`a PING of ${rounded(await pingMs())} ms`);
  } finally {
    client.disconnect();
  }
  return urls;
}
