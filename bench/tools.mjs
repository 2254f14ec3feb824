/** Starts servers and processes for a case, and stops them when it ends. */
import { fork } from "node:child_process";
import { compile } from "../scripts/compile.mjs";
import { VERROU } from "./application/locks.mjs";
import { versionOf, LIBRARIES } from "./libraries.mjs";

/**
 * A case's result. Column names appear in the docs verbatim, and include their unit.
 * @typedef {{ columns: readonly string[], rows: readonly (readonly import("./figures.mjs").Cell[])[] }} Table
 */

/** @typedef {Awaited<ReturnType<typeof createTools>>} Tools */

/** @param {{ quick: boolean }} options `quick`: only show that it works */
export async function createTools({ quick }) {
  const harness = compile("test/support/servers");
  const { startServer } = await import(new URL("start-server.js", harness).href);
  const { startRedises } = await import(new URL("start-redis.js", harness).href);
  const { startPgbouncer } = await import(new URL("start-pgbouncer.js", harness).href);
  const { startTcpProxy } = await import(new URL("tcp-proxy.js", harness).href);
  const { storedBytes } = await import(new URL("stored-bytes.js", harness).href);
  /** @type {(() => unknown)[]} */
  const closes = [];
  const versions = new Set();
  return {
    quick,
    /** Servers and libraries that were measured, with their versions. */
    versions,
    storedBytes,
    after: (close) => void closes.push(close),
    progress: (text) => console.error(`  ${text}`),

    /** Redis servers without persistence. */
    async startRedises(n) {
      const started = await startRedises(n);
      for (const server of started) closes.push(() => server.stop());
      versions.add(`Redis ${started[0].version}`);
      return started;
    },

    /** A server of another kind, as durable as it can be. */
    async startServer(name, options) {
      const server = await startServer(name, options);
      closes.push(() => server.stop());
      versions.add(`${name.replace(/-[\d.]+$/, "")} ${server.version}`);
      return server;
    },

    /** Every new key leaves a counter, so a fast case could fill the 64 MB that the tests give memcached. */
    startMemcached() {
      return this.startServer("memcached-1.6.38", { args: ["--disable-evictions", "--memory-limit=512"] });
    },

    /** PgBouncer, in transaction mode. */
    async startPgbouncer({ port }, options) {
      const pooler = await startPgbouncer(port, options);
      closes.push(() => pooler.stop());
      return pooler;
    },

    /** A proxy that adds latency to a server. */
    async startDetour({ port }, delayMs) {
      const proxy = await startTcpProxy({ targetPort: port, delayMs: delayMs / 2 });
      closes.push(() => proxy.close());
      return proxy;
    },

    /** A process that runs lock libraries. See its program for the calls that it accepts. */
    startWorker(program) {
      const child = fork(program);
      const kill = () => child.kill("SIGKILL");
      closes.push(kill);
      const ask = (call, argument) =>
        new Promise((resolve, reject) => {
          const ended = () => reject(new Error("a process of the benchmark has ended"));
          child.once("exit", ended);
          child.once("message", ({ result, error }) => {
            child.off("exit", ended);
            if (error === undefined) resolve(result);
            else reject(new Error(error));
          });
          child.send({ call, argument });
        });
      return {
        ask,
        open(options) {
          if ([...LIBRARIES, VERROU].includes(options.library)) {
            versions.add(`${options.library} ${versionOf(options.library)}`);
          }
          return ask("open", options);
        },
        measure: (plan) => ask("measure", plan),
        kill,
      };
    },

    /** Runs a part of a case, and then closes whatever that part has started. */
    async scope(part) {
      const from = closes.length;
      try {
        return await part();
      } finally {
        await closeAll(closes.splice(from));
      }
    },

    close: () => closeAll(closes.splice(0)),
  };
}

/** Closes in reverse order, and continues after a failure. */
async function closeAll(closes) {
  for (const close of closes.toReversed()) {
    try {
      await close();
    } catch (error) {
      console.error("  could not be closed:", error);
    }
  }
}
