// Fixtures that run the built command line, and end all its processes after the test.
import { spawn, type ChildProcess } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test as plainTest } from "vitest";
import type { Ending } from "../../../src/operator/cli/exit-codes.js";
import { initServers } from "../../support/init-servers.js";
import { startRedises, type RedisOptions, type RunningRedis } from "../../support/servers/redis-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";

/** `dist/bin/main.js`, or another build. */
export const MAIN =
  process.env["QL_MAIN"] ?? fileURLToPath(new URL("../../../dist/bin/main.js", import.meta.url));
const JOB = fileURLToPath(new URL("./job.mjs", import.meta.url));

/** The command that runs `job.mjs`. */
export function jobArgv(beats: string, ...words: readonly string[]): string[] {
  return [process.execPath, JOB, beats, ...words];
}

/** A run prints these after a second without a lock, which can happen during startup on a busy host. */
const WAITING_LINES = /^quorum-lock: still waiting: .*\n/gm;

export interface RunningCli {
  readonly pid: number;
  /** The exit code; "SIGINT" after that signal, and -1 after any other. Rejects after a time limit. */
  readonly exited: Promise<Ending>;
  stdout(): string;
  /**
   * Without the line that says after a second what the first lock waits for, since most tests use new
   * servers.
   */
  stderr(): string;
  /** As it was written. In `stderr`, the messages in a log are plain lines. */
  rawStderr(): string;
  /** The JSON lines of `--log-level`. */
  log(): LogLine[];
  /** The lines that begin with `quorum-lock:`. */
  lines(): string[];
  signal(signal: NodeJS.Signals): void;
  /** The id of its watchdog. */
  watchdogPid(): number;
}

interface LogLine {
  readonly lockEvent: string;
  readonly time: number;
  readonly [field: string]: unknown;
}

export interface CliOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly stdin?: string;
  readonly main?: string;
  /** A wrapper command that starts the CLI, with its arguments. */
  readonly through?: readonly string[];
  readonly cwd?: string;
}

interface Tools {
  /** A temporary folder. */
  folder: string;
  cli: (args: readonly string[], options?: CliOptions) => RunningCli;
  redises: (n: number, options?: Omit<RedisOptions, "port">) => Promise<RunningRedis[]>;
  /** Runs `job.mjs` under a lock. Resolves when all its processes are alive and the lock was extended. */
  startJob: (options: JobOptions) => Promise<RunningJob>;
}

interface JobOptions extends Required<Pick<RedisOptions, "server">> {
  /** The number of servers; default 3. */
  readonly servers?: number;
  readonly ttl?: string;
  /** Options of `run`, separated by spaces. */
  readonly options?: string;
  readonly maxValidityMs?: number;
  /** Arguments of `job.mjs`. The default ignores SIGTERM and has a child process that does so too. */
  readonly words?: readonly string[];
  readonly env?: CliOptions["env"];
}

interface RunningJob {
  readonly run: RunningCli;
  readonly servers: RunningRedis[];
  /** The file with the signs of life. */
  readonly beats: string;
}

const EXIT_WITHIN_MS = 90_000;

// Fixtures instead of afterEach, since concurrent tests would share it.
export const test = plainTest.extend<Tools>({
  // oxlint-disable-next-line no-empty-pattern -- vitest demands a pattern here
  folder: async ({}, use) => {
    const folder = mkdtempSync(join(tmpdir(), "quorum-lock-cli-"));
    await use(folder);
    rmSync(folder, { recursive: true, force: true });
  },
  // oxlint-disable-next-line no-empty-pattern
  cli: async ({}, use) => {
    const children: ChildProcess[] = [];
    const watchdogs = new Set<number>();
    await use((args, options = {}) => {
      const { child, cli } = start(args, options);
      children.push(child);
      const watchdogPid = (): number => {
        const pid = cli.watchdogPid();
        watchdogs.add(pid);
        return pid;
      };
      return { ...cli, watchdogPid };
    });
    // A failed test may have left a watchdog stopped.
    for (const pid of watchdogs) if (isWatchdog(pid)) process.kill(pid, "SIGCONT");
    for (const child of children) {
      if (child.exitCode === null && child.signalCode === null) {
        // The watchdog ends the command.
        child.kill("SIGCONT");
        child.kill("SIGKILL");
      }
    }
  },
  // oxlint-disable-next-line no-empty-pattern
  redises: async ({}, use) => {
    const started: RunningRedis[] = [];
    await use(async (n, options = {}) => {
      const servers = await startRedises(n, options);
      started.push(...servers);
      return servers;
    });
    await Promise.all(started.map((redis) => redis.stop()));
  },
  startJob: async ({ cli, redises, folder }, use) => {
    await use(async (job) => {
      const { server, servers: n = 3, ttl = "3s", options = "", words = ["ignore-term", "grandchild"] } = job;
      const servers = await redises(n, { server });
      const { maxValidityMs = 30_000 } = job;
      await initServers(servers, { maxValidityMs });
      const beats = join(folder, "beats");
      const all =
        `--key k --ttl ${ttl} --max-validity ${maxValidityMs}ms --log-level debug ${options}`.trim();
      const run = cli(runArgs(servers, all, jobArgv(beats, ...words)), { env: job.env ?? {} });
      await untilAlive(beats, words.some((word) => word.startsWith("grandchild")) ? 2 : 1, run.stderr);
      await untilExtended(run);
      return { run, servers, beats };
    });
  },
});

/** A message in the log, as the CLI would print it without a log. Events stay as they are. */
function asPlainLine(line: string): string {
  const { lockEvent, msg } = JSON.parse(line) as LogLine;
  return lockEvent === undefined || lockEvent === "warning" ? `quorum-lock: ${String(msg)}` : line;
}

function start(args: readonly string[], options: CliOptions): { child: ChildProcess; cli: RunningCli } {
  const [program, ...before] = [...(options.through ?? []), process.execPath];
  const child = spawn(program, [...before, options.main ?? MAIN, ...args], {
    stdio: ["pipe", "pipe", "pipe"],
    cwd: options.cwd ?? process.cwd(),
    env: { ...process.env, NO_COLOR: "", ...options.env },
  });
  const printed = { stdout: "", stderr: "" };
  child.stdout.setEncoding("utf8").on("data", (text: string) => (printed.stdout += text));
  child.stderr.setEncoding("utf8").on("data", (text: string) => (printed.stderr += text));
  child.stdin.on("error", () => undefined);
  child.stdin.end(options.stdin ?? "");
  const exited = new Promise<Ending>((resolve, reject) => {
    const timer = setTimeout(() => {
      reject(
        new Error(
          `quorum-lock ${args.join(" ")} had not ended after ${EXIT_WITHIN_MS} ms; it said:\n${printed.stderr}`,
        ),
      );
    }, EXIT_WITHIN_MS);
    child.once("close", (code, signal) => {
      clearTimeout(timer);
      resolve(signal === "SIGINT" ? signal : (code ?? -1));
    });
  });
  exited.catch(() => undefined);
  const pid = child.pid ?? 0;
  const cli: RunningCli = {
    pid,
    exited,
    stdout: () => printed.stdout,
    stderr: () => printed.stderr.replace(/^\{.*\}$/gm, asPlainLine).replace(WAITING_LINES, ""),
    rawStderr: () => printed.stderr,
    lines: () =>
      cli
        .stderr()
        .split("\n")
        .filter((line) => line.startsWith("quorum-lock: ")),
    log: () =>
      printed.stderr
        .split("\n")
        .filter((line) => line.startsWith("{") && line.endsWith("}"))
        .map((line) => JSON.parse(line) as LogLine),
    signal: (signal) => void child.kill(signal),
    watchdogPid: () => watchdogOf(pid),
  };
  return { child, cli };
}

/** `options` are separated by spaces. */
export function runArgs(
  servers: readonly RunningRedis[],
  options: string,
  command: readonly string[],
): string[] {
  return ["run", ...backendsOf(servers), ...options.split(" "), "--", ...command];
}

/** `--backend` for each server. */
export function backendsOf(servers: readonly RunningRedis[], query = ""): string[] {
  return servers.flatMap(({ url }) => ["--backend", `${url}${query}`]);
}

export interface Beat {
  readonly pid: number;
  /** By the monotonic clock, which all processes share. */
  readonly ms: number;
  readonly token: string;
}

/** The signs of life in a file of `job.mjs`. */
export function beatsIn(file: string): Beat[] {
  if (!existsSync(file)) return [];
  return readFileSync(file, "utf8")
    .split("\n")
    .slice(0, -1)
    .map((line) => {
      const [pid, ms, token = ""] = line.split(" ");
      return { pid: Number(pid), ms: Number(ms), token };
    });
}

export function lastBeatMs(file: string): number {
  return Math.max(...beatsIn(file).map(({ ms }) => ms));
}

/** Resolves when this many processes have given a sign of life. */
export function untilAlive(file: string, processes: number, detail: () => string): Promise<void> {
  return waitUntil(
    { what: `${processes} processes of the job alive`, timeoutMs: 60_000, detail },
    async () => {
      return new Set(beatsIn(file).map(({ pid }) => pid)).size >= processes;
    },
  );
}

/** Resolves when all these processes have ended. */
export function untilGone(file: string): Promise<void> {
  const pids = new Set(beatsIn(file).map(({ pid }) => pid));
  return waitUntil({ what: "all processes of the job gone", timeoutMs: 60_000 }, async () => {
    return [...pids].every((pid) => !isAlive(pid));
  });
}

export function isAlive(pid: number): boolean {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    return !stat.slice(stat.lastIndexOf(")") + 2).startsWith("Z");
  } catch {
    return false;
  }
}

export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

/** The end of the last known validity by the monotonic clock. Needs the log level "debug". */
export function validityEndMs(cli: RunningCli): number {
  const wallAheadMs = Date.now() - monotonicMs();
  const ends = cli
    .log()
    .filter(({ lockEvent }) => lockEvent === "extended")
    .map(({ time, remainingMs }) => time + Number(remainingMs));
  if (ends.length === 0) throw new Error(`no extension yet:\n${cli.stderr()}`);
  return Math.max(...ends) - wallAheadMs;
}

/** After an extension, {@link validityEndMs} knows the end of the validity. */
function untilExtended(cli: RunningCli): Promise<void> {
  return waitUntil({ what: "an extension", timeoutMs: 60_000, detail: cli.stderr }, async () =>
    cli.log().some(({ lockEvent }) => lockEvent === "extended"),
  );
}

/** Prints the time between the last sign of life and the end of the validity, which must be positive. */
export function expectGoneInTime(what: string, run: RunningCli, beats: string): void {
  const marginMs = validityEndMs(run) - lastBeatMs(beats);
  console.log(`${what}: the last process was alive ${marginMs.toFixed(0)} ms before validity ended`);
  expect(marginMs).toBeGreaterThan(0);
  expect(beatsIn(beats).some(({ pid }) => isAlive(pid))).toBe(false);
}

function watchdogOf(parent: number): number {
  for (const entry of readdirSync("/proc")) {
    if (!/^\d+$/.test(entry)) continue;
    try {
      const stat = readFileSync(`/proc/${entry}/stat`, "latin1");
      const [state, ppid] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
      if (Number(ppid) !== parent || state === "Z") continue;
      if (isWatchdog(Number(entry))) return Number(entry);
    } catch {
      // The process has ended.
    }
  }
  throw new Error(`process ${parent} has no watchdog`);
}

function isWatchdog(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "latin1").includes("watchdog-process.js");
  } catch {
    return false;
  }
}
