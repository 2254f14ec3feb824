/**
 * One instance of an application: a locker with default settings and its own connections, which records its
 * history.
 */
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { openLocker } from "../../../src/config/index.js";
import { QuorumLockError, type AcquireOptions, type Lease } from "../../../src/index.js";
import type { ClientFile, Line } from "../history.js";

export interface Host {
  readonly file: ClientFile;
  /** How often it has found the server in quarantine. */
  readonly quarantines: number;
  /** Waits for the key, holds it until the lease is lost, and starts over. */
  contendFor(key: string, options: AcquireOptions): void;
  /** Rejects if the locker has thrown anything but its own errors. May be called again. */
  stop(): Promise<void>;
}

/** Each of these keys is used once, so only an outage or a quarantine can delay its lock. */
export const FREE_KEY_PREFIX = "free-";
/** The hosts take this key in turns. */
export const BUSY_KEY = "busy";
export const STEP_MS = 200;

export async function startHost(name: string, url: string, folder: string): Promise<Host> {
  const path = join(folder, `${name}.jsonl`);
  const record = (line: Line): void => appendFileSync(path, `${JSON.stringify(line)}\n`);
  const stopping = new AbortController();
  const loops: Promise<void>[] = [];
  let attempts = 0;
  let quarantines = 0;
  let endedMs = Number.POSITIVE_INFINITY;

  const locker = await openLocker({ file: false, env: {}, backends: [url], label: name });
  locker.on("backendQuarantined", () => quarantines++);
  locker.on("warning", ({ message }) => appendFileSync(`${path}.log`, `${performance.now()} ${message}\n`));

  function repeat(step: () => Promise<void>): void {
    const loop = async (): Promise<void> => {
      while (!stopping.signal.aborted) await step().then(() => sleep(STEP_MS));
    };
    loops.push(loop());
  }

  async function hold(key: string, holdMs: number, options: AcquireOptions = {}): Promise<void> {
    const id = `${name}/${++attempts}`;
    record({ kind: "attempt", atMs: performance.now(), lease: id, key });
    let lease: Lease;
    try {
      lease = await locker.acquire(key, { ...options, signal: stopping.signal });
    } catch (error) {
      if (stopping.signal.aborted) return;
      if (!(error instanceof QuorumLockError)) throw error;
      record({ kind: "refused", atMs: performance.now(), lease: id, code: error.code });
      return;
    }
    record({ kind: "acquired", lease: id, token: `${lease.token}`, ...validityOf(lease) });

    const onLoss = (): void =>
      record({ kind: "signal", atMs: performance.now(), lease: id, reason: String(lease.signal.reason) });
    lease.signal.addEventListener("abort", onLoss);
    for (let ms = 0; ms < holdMs && !lease.signal.aborted && !stopping.signal.aborted; ms += STEP_MS) {
      record({ kind: "extended", lease: id, ...validityOf(lease) });
      await sleep(STEP_MS);
    }
    lease.signal.removeEventListener("abort", onLoss);

    record({ kind: "releasing", atMs: performance.now(), lease: id });
    await lease.release();
  }

  repeat(() => hold(`${FREE_KEY_PREFIX}${name}-${attempts}`, 0));
  repeat(() => hold(BUSY_KEY, STEP_MS));

  return {
    get file() {
      return { client: name, path, endedMs };
    },
    get quarantines() {
      return quarantines;
    },
    contendFor: (key, options) => repeat(() => hold(key, Number.POSITIVE_INFINITY, options)),
    async stop() {
      stopping.abort();
      await Promise.all(loops).finally(() => locker.close());
      endedMs = Math.min(endedMs, performance.now());
    },
  };
}

/** The clock is read first, so the result is never later than the true end. */
function validityOf(lease: Lease): { readonly atMs: number; readonly validUntilMs: number } {
  const atMs = performance.now();
  return { atMs, validUntilMs: atMs + lease.remainingMs };
}
