/**
 * Runs a lock library in its own process, so that it doesn't pay for other libraries' garbage and timers. The
 * parent sends one call at a time: see `startWorker` in tools.mjs.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { openLibrary } from "./libraries.mjs";
import { measure } from "./measure.mjs";

/** @type {Map<string, import("./libraries.mjs").Library>} */
const opened = new Map();

// This warning means that quorum-lock uses fewer servers than it was given, which would flatter it.
process.on("warning", (warning) => {
  if ("code" in warning && warning.code === "MEMBERSHIP_MISMATCH") throw warning;
});

/** The commands that this process has sent. The server's own count would include those inside scripts. */
let requests = 0;
// oxlint-disable-next-line typescript/unbound-method -- it is called with its client below
const { sendCommand } = Redis.prototype;
Redis.prototype.sendCommand = function (...args) {
  requests++;
  return sendCommand.apply(this, args);
};

const CALLS = {
  requests: () => requests,

  /** Opens `library` on the given ports and registers it under the name `as`. */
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
    // quorum-lock has to bootstrap new servers before it grants the first lock.
    await made.init?.();
    await untilGranted(() => made.acquire(`first:${process.pid}`));
  },

  measure: ({ as, ...plan }) =>
    measure(async (number) => {
      const held = await opened.get(as).acquire(`${process.pid}:${number}`);
      await held.release();
    }, plan),

  /**
   * Repeatedly acquires one key in competition with other processes. Returns when each lock was requested, acquired
   * and released, omitting steps that hadn't happened by the end. All processes on a host read the same clock.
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
        // The wait timed out, or the lock expired before it was released.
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
