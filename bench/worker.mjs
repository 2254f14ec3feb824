/**
 * A process with lock libraries in it, as their users run them. In one process with others, a library would also pay for
 * their garbage and timers. Its parent sends one call after the other: see `startWorker` in tools.mjs.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { openLibrary } from "./libraries.mjs";
import { measure } from "./measure.mjs";

/** @type {Map<string, import("./libraries.mjs").Library>} */
const opened = new Map();

const CALLS = {
  /** The `library` on servers, under a name. */
  async open({ as, library, ports, commandTimeout, enableAutoPipelining = false, ...options }) {
    const clients = ports.map((port) => {
      const client = new Redis({
        host: "127.0.0.1",
        port,
        enableAutoPipelining,
        ...(commandTimeout && { commandTimeout }),
      });
      // A client without a listener prints every failed connection.
      client.on("error", () => undefined);
      return client;
    });
    const made = await openLibrary(library, clients, options);
    opened.set(as, made);
    // Servers that nobody has used yet let a job of quorum-lock wait for their first lock.
    await untilGranted(() => made.acquire(`first:${process.pid}`));
  },

  measure: ({ as, ...plan }) =>
    measure(async (number) => {
      const held = await opened.get(as).acquire(`${process.pid}:${number}`);
      await held.release();
    }, plan),

  /**
   * Takes one key again and again, beside other processes. Returns when each lock was asked for, got and released; what
   * is missing had not happened at the end. On one machine all processes read the same clock.
   */
  async contend({ as, key, holdMs, thinkMs, seconds }) {
    const until = performance.now() + seconds * 1_000;
    const over = sleep(seconds * 1_000);
    const now = () => performance.timeOrigin + performance.now();
    const turns = [];
    while (performance.now() < until) {
      await sleep(Math.random() * thinkMs);
      const turn = [now()];
      turns.push(turn);
      try {
        const held = await Promise.race([opened.get(as).acquire(key), over]);
        if (held === undefined) break;
        turn.push(now());
        await sleep(holdMs);
        turn.push(now());
        await held.release();
      } catch {
        // It was not granted in its time, or had ended before its release.
      }
    }
    return turns;
  },
};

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

process.on("message", async ({ call, argument }) => {
  try {
    process.send({ result: await CALLS[call](argument) });
  } catch (error) {
    process.send({ error: error.stack });
  }
});
process.on("disconnect", () => process.exit());
