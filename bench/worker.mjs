/** Runs a lock library in its own process, so that it doesn't pay for other libraries' garbage and timers. */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { openLibrary } from "./libraries.mjs";
import { measure } from "./measure.mjs";
import { serve } from "./serve.mjs";

/** @type {Map<string, import("./libraries.mjs").Library>} */
const opened = new Map();

serve({
  /** Opens `library` on the given ports and registers it under the name `as`. */
  async open({ as, library, ports, commandTimeout, ...options }) {
    const clients = ports.map((port) => {
      const client = new Redis({
        host: "127.0.0.1",
        port,
        ...(commandTimeout && { commandTimeout }),
      });
      // A client without a listener prints every failed connection.
      client.on("error", () => undefined);
      return client;
    });
    const made = await openLibrary(library, clients, options);
    opened.set(as, made);
    // Otherwise quorum-lock's first lock waits for a quarantine, because the servers have just started.
    await made.init?.();
    await untilGranted(() => made.acquire(`first:${process.pid}`));
  },

  measure: ({ as, ...plan }) =>
    measure(async (number) => {
      const held = await opened.get(as).acquire(`${process.pid}:${number}`);
      await held.release();
    }, plan),
});

async function untilGranted(acquire) {
  for (let tries = 1; ; tries++) {
    try {
      return await (await acquire()).release();
    } catch (error) {
      if (tries === 100) throw error;
      await sleep(100);
    }
  }
}
