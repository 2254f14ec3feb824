/**
 * A Linux host in virtual time: processes, signals, pipes, clocks and `/proc`, as far as `quorum-lock run`
 * uses them.
 */
import { EventEmitter } from "node:events";
import { createInterface, type ReadLineOptions } from "node:readline";
import { PassThrough, Writable } from "node:stream";
import type { Timer } from "../../../../../src/core/protocol/time.js";
import type { VirtualProcess } from "../../../../../src/testing/virtual-process.js";
import type { VirtualTime } from "../../../../../src/testing/virtual-time.js";
import type { Surroundings } from "./load-program.js";

/** SIGKILL takes a while on a busy host. */
const KILL_MS = 30;
const HARMLESS_SIGNALS: readonly string[] = ["SIGCONT", "SIGWINCH"];

/** Unwinds the stack, since `process.exit` never returns. */
class Exited extends Error {}

interface Family {
  /** Default: the process leads its own. */
  readonly session?: number | undefined;
  readonly group?: number | undefined;
  /** The process belongs to another user, so no signal reaches it. */
  readonly isForeign?: boolean;
}

/**
 * Emits "exit" with its code and its signal, "signal" for each signal that is sent to it, and those that it
 * handles.
 */
export class HostProcess extends EventEmitter {
  readonly pid: number;
  readonly session: number;
  readonly group: number;
  readonly isForeign: boolean;
  readonly system: VirtualProcess;
  isAlive = true;
  /**
   * The kernel's work for this process. It continues while the process is stopped, but not while the host is
   * suspended.
   */
  readonly #kernel: VirtualProcess;

  constructor(time: VirtualTime, pid: number, { session = pid, group = pid, isForeign = false }: Family) {
    super();
    this.pid = pid;
    this.session = session;
    this.group = group;
    this.isForeign = isForeign;
    this.system = time.process();
    this.#kernel = time.process();
    // Each of its pipes listens for its exit.
    this.setMaxListeners(0);
  }

  suspend(ms: number): void {
    this.system.suspend(ms);
    this.#kernel.suspend(ms);
  }

  after(ms: number, run: () => void): Timer {
    return this.system.startTimer("work", ms, () => this.execute(run));
  }

  /** Runs code of this process, which may call `process.exit`. */
  execute(run: () => void): void {
    try {
      if (this.isAlive) run();
    } catch (error) {
      if (!(error instanceof Exited)) throw error;
    }
  }

  /** Runs as soon as the process is neither stopped nor suspended, and never if it has died. */
  whenAwake(run: () => void): void {
    void this.system.awake().then(run);
  }

  signal(name: NodeJS.Signals): void {
    if (!this.isAlive) return;
    this.emit("signal", name);
    if (name === "SIGKILL") this.#kernel.startTimer("work", KILL_MS, () => this.exit(null, name));
    else this.whenAwake(() => this.emit(name) || HARMLESS_SIGNALS.includes(name) || this.exit(null, name));
  }

  exit(code: number | null, signal: NodeJS.Signals | null = null): void {
    if (!this.isAlive) return;
    this.isAlive = false;
    this.system.crash();
    this.emit("exit", code, signal);
  }
}

export class VirtualHost {
  /** When the last suspension ends, in true time. */
  resumesAtMs = -Infinity;
  readonly #time: VirtualTime;
  readonly #processes: HostProcess[] = [];
  #suspendedMs = 0;

  constructor(time: VirtualTime) {
    this.#time = time;
  }

  get living(): readonly HostProcess[] {
    return this.#processes.filter(({ isAlive }) => isAlive);
  }

  get isSuspended(): boolean {
    return this.#time.trueMs() < this.resumesAtMs;
  }

  start(family: Family = {}): HostProcess {
    const started = new HostProcess(this.#time, 100 + this.#processes.length, family);
    this.#processes.push(started);
    return started;
  }

  suspend(ms: number): void {
    if (this.isSuspended) return;
    this.resumesAtMs = this.#time.trueMs() + ms;
    this.#suspendedMs += ms;
    for (const each of this.living) each.suspend(ms);
  }

  /** What a Node.js program in `self` sees of this host. `fields` are added to its `process`. */
  surroundingsOf(self: HostProcess, fields: object = {}): Surroundings {
    const monotonicMs = (): number => Math.max(this.#time.trueMs(), this.resumesAtMs) - this.#suspendedMs;
    const startTimer = (run: () => void, ms: number, repeats = false) => {
      const fire = (): void => {
        if (repeats) handle.timer = self.after(ms, fire);
        run();
      };
      const handle = { timer: self.after(ms, fire), unref: (): unknown => handle };
      return handle;
    };
    const cancel = (handle?: { readonly timer: Timer }): void =>
      handle && self.system.cancelTimer(handle.timer);

    return {
      globals: {
        process: {
          pid: self.pid,
          platform: "linux",
          execPath: "node",
          env: {},
          hrtime: { bigint: () => BigInt(Math.round(monotonicMs() * 1e6)) },
          on: self.on.bind(self),
          exit(code: number): never {
            self.exit(code);
            throw new Exited();
          },
          kill: this.#kill.bind(this),
          ...fields,
        },
        performance: { now: monotonicMs },
        setTimeout: startTimer,
        setInterval: (run: () => void, ms: number) => startTimer(run, ms, true),
        setImmediate: (run: () => void) => startTimer(run, 0),
        clearTimeout: cancel,
        clearInterval: cancel,
      },
      modules: {
        "node:os": { uptime: () => Math.floor(this.#time.trueMs() / 10) / 100 },
        "node:timers/promises": {
          setTimeout: (ms: number) => new Promise<void>((done) => self.after(ms, done)),
        },
        "node:readline": {
          createInterface(options: ReadLineOptions) {
            const lines = new EventEmitter();
            createInterface(options)
              .on("line", (line) => self.execute(() => lines.emit("line", line)))
              .on("close", () => self.execute(() => lines.emit("close")));
            return lines;
          },
        },
        "node:fs": {
          existsSync: () => true,
          readdirSync: () => this.living.map(({ pid }) => String(pid)),
          readFileSync: (path: string) => this.#statAt(path),
        },
      },
    };
  }

  #kill(target: number, signal: NodeJS.Signals | 0): void {
    const targets = this.living.filter(({ pid, group }) => target === pid || target === -group);
    const permitted = targets.filter(({ isForeign }) => !isForeign);
    if (permitted.length === 0) throw systemError(targets.length === 0 ? "ESRCH" : "EPERM");
    if (signal !== 0) for (const each of permitted) each.signal(signal);
  }

  /**
   * The fields of /proc/PID/stat that are read: the state, the group, the session, the threads and the start
   * time.
   */
  #statAt(path: string): string {
    const found = this.living.find(({ pid }) => path === `/proc/${pid}/stat`);
    if (found === undefined) throw systemError("ENOENT");
    // A name may contain spaces and parentheses.
    return `${found.pid} (job (1) a b c) S 1 ${found.group} ${found.session} ${"0 ".repeat(13)}1 0 ${found.pid}`;
  }
}

/** A pipe between two processes. It ends when its writer closes it or dies. */
export function pipe(from: HostProcess, to: HostProcess): { writable: Writable; readable: PassThrough } {
  const readable = new PassThrough();
  const end = (): void => to.whenAwake(() => readable.end());
  const writable = new Writable({
    write(chunk, _, done) {
      if (from.isAlive) to.whenAwake(() => readable.writableEnded || readable.write(chunk));
      done();
    },
  });
  writable.once("finish", end);
  from.once("exit", end);
  return { writable, readable };
}

/** The `ChildProcess` by which `parent` knows `child`. */
export function childProcess(parent: HostProcess, child: HostProcess, streams: object): EventEmitter {
  const events = new EventEmitter();
  parent.after(0, () => events.emit("spawn"));
  child.once("exit", (code, signal) => parent.after(0, () => events.emit("exit", code, signal)));
  return Object.assign(events, { pid: child.pid, kill: child.signal.bind(child), ...streams });
}

function systemError(code: string): Error {
  return Object.assign(new Error(code), { code });
}
