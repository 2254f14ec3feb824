/** Jobs that block the event loop for longer than their locks last, in processes of their own. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { expect } from "vitest";
import { loadConfig } from "../../../src/config/index.js";
import { createLocker } from "../../../src/index.js";
import { waitUntil } from "../../tools/servers/wait-until.js";

export const SCRIPT = fileURLToPath(new URL("blocked-process.mjs", import.meta.url));
export const SCRIPT_PATH = "test/stores/several/blocked-process.mjs";
/** Long enough for a busy machine to load the clients in another thread. */
export const TTL_MS = 10_000;
export const BLOCK_MS = 14_000;

interface Said {
  readonly event: "begins" | "ends" | "closed";
  readonly atMs: number;
  readonly isHeld?: boolean;
  readonly isAborted?: boolean;
  readonly code?: string;
  readonly message?: string;
  readonly warnings?: readonly string[];
}

interface Options {
  readonly urls: readonly string[];
  /** The user's own client. Default: those of a configuration. */
  readonly client?: string;
  readonly call?: "withLock" | "runOnce" | "runAsLeader";
  readonly maxBlockMs?: number;
  readonly ttlMs?: number;
  readonly blockMs?: number;
  /** The job is killed as soon as the other host has the lock. */
  readonly isKilled?: boolean;
  /** The whole process is stopped until the other host has the lock. */
  readonly isStopped?: boolean;
  /**
   * A copy of this repository, from which the job runs. The job renames it to `RELEASE.removed` before it
   * blocks.
   */
  readonly release?: string;
  /** Default: this Node. */
  readonly node?: string;
}

/**
 * Runs the job, and another host that wants the same lock. Returns what the job said, and when the other one
 * had it.
 */
export async function play(
  options: Options,
): Promise<{ readonly said: readonly Said[]; readonly nextAtMs: number }> {
  const { urls, release, node = process.execPath } = options;
  const script = release === undefined ? SCRIPT : join(release, SCRIPT_PATH);
  const argument = JSON.stringify({ ttlMs: TTL_MS, blockMs: BLOCK_MS, ...options });
  const child = spawn(node, [script, argument], { stdio: ["ignore", "pipe", "inherit"] });
  const said: Said[] = [];
  const reading = (async () => {
    for await (const line of createInterface({ input: child.stdout })) said.push(JSON.parse(line) as Said);
  })();
  const config = await loadConfig({ file: false, env: {}, backends: [...urls] });
  const other = createLocker({ ...config.options, ttlMs: TTL_MS });
  try {
    await waitUntil({ what: "the job begins", timeoutMs: 30_000 }, async () => said.length > 0);
    if (options.isStopped === true) child.kill("SIGSTOP");
    const next = await other.acquire("job", { waitMs: 60_000 });
    const nextAtMs = Date.now();
    await next.release();
    child.kill("SIGCONT");
    if (options.isKilled === true) child.kill("SIGKILL");
    await reading;
    return { said, nextAtMs };
  } finally {
    child.kill("SIGKILL");
    await other.close();
    await config.close();
  }
}

export function expectKept({ said, nextAtMs }: Awaited<ReturnType<typeof play>>): void {
  const [, end, closed] = said;
  expect(closed).toMatchObject({ code: "ok" });
  expect(end).toMatchObject({ isHeld: true, isAborted: false });
  expect(nextAtMs).toBeGreaterThanOrEqual(end?.atMs ?? Infinity);
  expect(closed?.warnings?.join()).toMatch(/this process was stalled while it held locks/);
}
