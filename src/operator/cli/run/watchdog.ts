/** Starts the watchdog (watchdog-process.ts), sends it orders, and replaces it if it dies. */
import { spawn, type ChildProcess } from "node:child_process";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { helperEnvironment } from "./helper-environment.js";
import type { EndingInstants } from "./kill-deadlines.js";
import type { ProcessGroup } from "./process-group.js";

/** One line of JSON for the watchdog. Each replaces the previous one. */
export interface Orders extends EndingInstants {
  readonly group: ProcessGroup;
  /** From SIGTERM to SIGKILL, in milliseconds. */
  readonly graceMs: number;
  /** quorum-lock has already sent SIGTERM, so the watchdog must not send it again. */
  readonly terminated: boolean;
  /** The message for stderr if quorum-lock itself is gone. */
  readonly exitMessage: string;
}

export type WatchdogMessage = Orders | "stop";

export interface WatchdogEvents {
  /** The watchdog has acknowledged its orders, so the command may start. */
  watchdogIsReady(): void;
  /** The watchdog has started to terminate the command, because this process did not do so in time. */
  watchdogIsEnding(): void;
  /** No watchdog can be kept running. */
  watchdogIsLost(): void;
}

const STOP_WITHIN_MS = 500;
const MAX_REPLACEMENTS = 3;
/** A watchdog that ran for this long resets the count of replacements. */
const STEADY_AFTER_MS = 60_000;

const PROGRAM = fileURLToPath(new URL("./watchdog-process.js", import.meta.url));

/** The current watchdog process. It does nothing before its first orders. */
export class Watchdog {
  #events: WatchdogEvents | undefined;
  #orders: Orders | undefined;
  #replacements = 0;
  #startedAtMs = 0;
  #state: "needed" | "lost" | "stopped" = "needed";
  /** Must be the last field, because `#start` uses the others. */
  #child: ChildProcess = this.#start();

  reportTo(events: WatchdogEvents): void {
    this.#events = events;
  }

  order(orders: Orders): void {
    this.#orders = orders;
    if (this.#state === "needed") this.#child.stdin?.write(lineOf(orders));
    else this.#events?.watchdogIsLost();
  }

  /** Asks the watchdog to exit, and kills it if it doesn't do so in time. */
  async stop(): Promise<void> {
    if (this.#state !== "needed") return;
    this.#state = "stopped";
    const child = this.#child;
    const ended = new Promise((resolve) => child.once("exit", resolve));
    child.stdin?.end(lineOf("stop"));
    await Promise.race([ended, delay(STOP_WITHIN_MS)]);
    child.kill("SIGKILL");
  }

  #start(): ChildProcess {
    this.#startedAtMs = performance.now();
    // A replacement also gets its orders in the environment. Otherwise, if we were killed before writing
    // them, it would assume that no command was started and exit, and the command would outlive its lock.
    const orders = this.#orders === undefined ? undefined : lineOf(this.#orders);
    const env = { ...helperEnvironment(process.env), WATCHDOG_INITIAL_ORDERS: orders };
    const child = spawn(process.execPath, [PROGRAM], {
      // A separate session, so that Ctrl-C and a terminal hangup don't reach it.
      detached: true,
      // Our stderr becomes its descriptor 3. On exit, Node resets the terminal behind descriptors 0 to 2,
      // which would disturb the shell if the watchdog outlives quorum-lock.
      stdio: ["pipe", "pipe", "ignore", 2],
      cwd: "/",
      env,
    });

    const lost = (): void => {
      if (this.#child === child) this.#replace();
    };
    child.on("exit", lost).on("error", lost);
    // The pipes are missing if the process could not be started; "error" follows.
    child.stdin?.on("error", () => undefined);
    if (child.stdout) {
      const lines = createInterface({ input: child.stdout });
      lines
        .on("error", () => undefined)
        .on("line", (line) => this.#child === child && this.#handleLine(line));
    }
    if (orders !== undefined) child.stdin?.write(orders);
    return child;
  }

  #handleLine(line: string): void {
    if (line === "ending") this.#events?.watchdogIsEnding();
    if (line === "acknowledged") this.#events?.watchdogIsReady();
  }

  #replace(): void {
    if (this.#state !== "needed") return;

    if (performance.now() - this.#startedAtMs > STEADY_AFTER_MS) this.#replacements = 0;
    if (this.#replacements++ < MAX_REPLACEMENTS) {
      try {
        this.#child = this.#start();
        return;
      } catch {
        // `spawn` throws some system errors, such as ENOMEM, instead of emitting them. The loss is reported
        // below.
      }
    }

    this.#state = "lost";
    this.#events?.watchdogIsLost();
  }
}

function lineOf(message: WatchdogMessage): string {
  return `${JSON.stringify(message)}\n`;
}
