/**
 * Shows that the checkers can fail. A client takes a lock on three Redis servers, two of them restart empty,
 * and a second client asks for the same lock. redlock and quorum-lock go through the same steps.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import type * as QuorumLock from "../../../src/index.js";
import { violationsOf } from "../checkers/all.js";
import { readHistory, type Line, type Violation } from "../history.js";
import type { ChaosServer } from "../kind.js";
import { volatileRedis } from "../kinds/redis.js";
import { library } from "../library.js";
import { writePhase, type Porcupine } from "../porcupine.js";

export type Contender = "redlock" | "quorum-lock";

export interface ControlResult {
  readonly restarts: number;
  readonly grants: number;
  readonly violations: readonly Violation[];
}

interface Grant {
  readonly token: number;
  readonly remainingMs: number;
}

/** Waits for a lock, which is then left to expire. */
type Acquire = (key: string) => Promise<Grant>;
type Closing = (() => unknown)[];

/** The servers must be back within this time, also on a busy machine. */
export const CONTROL_TTL_MS = 10_000;
const WAIT_MS = 60_000;
const RETRY_MS = 200;

/** redlock is installed with the benchmarks. */
const requireOfBench = createRequire(join(process.cwd(), "bench/package.json"));

export function redlockVersion(): string {
  return (requireOfBench("./node_modules/redlock/package.json") as { version: string }).version;
}

export async function runControl(
  contender: Contender,
  { restarts, porcupine }: { readonly restarts: number; readonly porcupine: Porcupine | undefined },
): Promise<ControlResult> {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-control-"));
  const closing: Closing = [() => rmSync(folder, { recursive: true, force: true })];
  try {
    const servers: ChaosServer[] = [];
    closing.push(() => Promise.all(servers.map((server) => server.stop())));
    while (servers.length < 3) servers.push(await volatileRedis.start({ faketime: undefined }));
    const open = contender === "redlock" ? redlockClients : quorumLockClients;
    const lines = await contend(servers, await open(servers, closing), restarts);

    const path = join(folder, "clients.jsonl");
    writeFileSync(path, lines.map((line) => `${JSON.stringify(line)}\n`).join(""));
    const file = { client: "clients", path, endedMs: nowMs() };
    const history = readHistory([file], { judged: { exclusion: true }, logs: [] });
    writePhase(folder, history);
    const violations = [...violationsOf(history), ...((await porcupine?.(folder)) ?? [])];
    return { restarts, grants: history.leases.length, violations };
  } finally {
    for (const close of closing.toReversed()) await close();
  }
}

async function contend(
  servers: readonly ChaosServer[],
  [first, second]: readonly [Acquire, Acquire],
  restarts: number,
): Promise<readonly Line[]> {
  const lines: Line[] = [];
  async function take(acquire: Acquire, key: string, lease: string): Promise<void> {
    lines.push({ kind: "attempt", atMs: nowMs(), lease, key });
    const { token, remainingMs } = await acquire(key);
    const atMs = nowMs();
    lines.push({ kind: "acquired", atMs, lease, token: `${token}`, validUntilMs: atMs + remainingMs });
  }

  for (let round = 1; round <= restarts; round++) {
    const [key, leases] = [`key-${round}`, [`first/${round}`, `second/${round}`] as const];
    await take(first, key, leases[0]);
    await Promise.all(servers.slice(1).map((server) => server.kill()));
    await Promise.all(servers.slice(1).map((server) => server.restart({ empty: true })));
    await take(second, key, leases[1]);

    // Each client relies on its lock until now, or until the validity that its library gave has passed.
    const atMs = nowMs() + 1;
    for (const lease of leases) lines.push({ kind: "releasing", atMs, lease });
  }
  return lines;
}

interface Redlock {
  acquire(
    keys: readonly string[],
    ttlMs: number,
  ): Promise<{ readonly expiration: number; readonly attempts: readonly Promise<unknown>[] }>;
}

/** redlock has no tokens. Numbering its grants in their order leaves only exclusion to be judged. */
async function redlockClients(
  servers: readonly ChaosServer[],
  closing: Closing,
): Promise<[Acquire, Acquire]> {
  const { default: Redlock } = requireOfBench("redlock") as {
    default: new (clients: readonly Redis[], options: object) => Redlock;
  };
  let grants = 0;
  const open = (): Acquire => {
    const clients = servers.map(({ port }) => new Redis(port, "127.0.0.1").on("error", () => undefined));
    closing.push(...clients.map((client) => () => client.disconnect()));
    const redlock = new Redlock(clients, { retryCount: WAIT_MS / RETRY_MS, retryDelay: RETRY_MS });
    return async (key) => {
      const { expiration, attempts } = await redlock.acquire([key], CONTROL_TTL_MS);
      // ioredis would resend an unanswered vote after the restart, and so happen to restore the lock.
      await Promise.all(attempts);
      return { token: ++grants, remainingMs: expiration - Date.now() };
    };
  };
  return [open(), open()];
}

async function quorumLockClients(
  servers: readonly ChaosServer[],
  closing: Closing,
): Promise<[Acquire, Acquire]> {
  const { createLocker } = await library<typeof QuorumLock>("index.js");
  const open = async (isFirst: boolean): Promise<Acquire> => {
    const connected = await Promise.all(
      servers.map(({ port }) => volatileRedis.connect({ port, name: `${port}` })),
    );
    const locker = createLocker({
      backends: connected.map(({ backend }) => backend),
      maxValidityMs: CONTROL_TTL_MS,
    });
    // It warns of the restarts.
    locker.on("warning", () => undefined);
    closing.push(...connected.map((each) => () => each.close()), () => locker.close());
    if (isFirst) await locker.admin.bootstrap();
    return (key) => locker.acquire(key, { ttlMs: CONTROL_TTL_MS, waitMs: WAIT_MS, keepAlive: false });
  };
  return [await open(true), await open(false)];
}

function nowMs(): number {
  return performance.now();
}
