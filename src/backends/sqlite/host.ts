/**
 * The host's clocks and file systems. A lock in a file expires by a monotonic clock that all processes on the
 * host share. We only have such a clock on Linux, and use the wall clock elsewhere.
 */
import { readFileSync, realpathSync, statfsSync } from "node:fs";
import { open } from "node:fs/promises";
import { realTime, unfaked } from "../../core/runtime/real-time.js";

export interface Host {
  /** Changes when the host reboots, which also resets the monotonic clock. */
  readonly bootId: string;
  readonly expiryClock: "monotonic" | "wall";
  /** Milliseconds, the same in all processes of the host. */
  monotonicMs(): number;
  /** Unix milliseconds. */
  wallMs(): number;
  /** The file system's Linux magic number, or undefined if unknown. */
  fileSystem(folder: string): number | undefined;
  /** True if the file is bind-mounted without its directory. False if unknown. */
  isMounted(file: string): boolean;
  /** Flushes a file or a directory to disk, without blocking the event loop. */
  sync(path: string): Promise<void>;
}

const hrtime = unfaked(process, "hrtime");

const BOOT_ID = "/proc/sys/kernel/random/boot_id";
const CLOCK_OFFSETS = "/proc/self/timens_offsets";
const MOUNTS = "/proc/self/mountinfo";

export function thisHost(): Host {
  const bootId = ifAvailable(() => readFileSync(BOOT_ID, "utf8").trim());
  const aheadMs = clockAheadMs();
  // On Linux this is CLOCK_MONOTONIC. `performance.now()` wouldn't do, because it starts at 0 in each
  // process.
  const sinceBootMs = (): number => Number(hrtime.bigint()) / 1e6 - aheadMs;
  return {
    bootId: bootId ?? "wall",
    expiryClock: bootId === undefined ? "wall" : "monotonic",
    monotonicMs: bootId === undefined ? () => realTime.wallMs() : sinceBootMs,
    wallMs: () => realTime.wallMs(),
    fileSystem: (folder) => ifAvailable(() => statfsSync(folder).type),
    isMounted: (file) =>
      ifAvailable(() => mountPoints(readFileSync(MOUNTS, "utf8")).has(realpathSync(file))) ?? false,
    sync,
  };
}

async function sync(path: string): Promise<void> {
  // Windows needs write access to flush a file, and other systems can't open a directory for writing.
  const handle = await open(path, process.platform === "win32" ? "r+" : "r");
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** The mount point is the fifth field of each line. Spaces and backslashes in it are escaped in octal. */
function mountPoints(mounts: string): ReadonlySet<string> {
  const paths = mounts.split("\n").map((line) => line.split(" ")[4] ?? "");
  return new Set(
    paths.map((path) =>
      path.replace(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(parseInt(digits, 8))),
    ),
  );
}

/** This process's offset from the host's monotonic clock. A restored container has its own time namespace. */
function clockAheadMs(): number {
  const offsets = ifAvailable(() => readFileSync(CLOCK_OFFSETS, "utf8")) ?? "";
  const [, seconds = 0, nanos = 0] = /^monotonic\s+(-?\d+)\s+(\d+)/m.exec(offsets) ?? [];
  return Number(seconds) * 1e3 + Number(nanos) / 1e6;
}

/** Undefined if `read` throws, because this system lacks the file or denies access to it. */
export function ifAvailable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
