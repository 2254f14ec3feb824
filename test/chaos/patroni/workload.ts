/** Three hosts that lock keys and run jobs on one database, and a plain SQL client that measures its outages. */
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import type { AcquireOptions } from "../../../src/index.js";
import type { Kit } from "../../tools/kit.ts";
import { waitUntil } from "../../tools/servers/wait-until.ts";
import { readHistory, type History } from "../history.js";
import { writePhase } from "../porcupine.ts";
import { FREE_KEY_PREFIX, RUN_EVERY_MS, startHost, STEP_MS, type Host } from "./host.ts";

export interface WorkloadOptions {
  readonly url: string;
  readonly losslessFailover: boolean;
  /** Where the histories are written. */
  readonly folder: string;
}

export interface Workload {
  /** From now on, all hosts compete for this key, and the winner keeps it for as long as it can. */
  contendFor(key: string, options: AcquireOptions): void;
  /** Waits until the key has been granted this many times in all. */
  untilGranted(key: string, times: number): Promise<void>;
  /** Waits until every host has taken another lock, and a run that isn't due yet has started. */
  untilWorking(): Promise<void>;
  /** Waits until every run has started that was due between the start of the workload and now. */
  untilCaughtUp(): Promise<void>;
  /** Waits until the hosts work, and then stops them. */
  finish(): Promise<Outcome>;
}

export interface Outcome {
  readonly history: History;
  /** The longest time in which plain SQL committed no write. */
  readonly outageMs: number;
  /** For each host, the longest time in which it got no lock on a free key. */
  readonly pausesMs: readonly number[];
  /** The keys of the leases that were lost. */
  readonly lost: readonly string[];
  readonly quarantines: number;
}

const HOSTS = ["host-1", "host-2", "host-3"];
/** Enough for a quarantine, and for a lock whose release was lost. */
const WAITING = { timeoutMs: 90_000, intervalMs: 500 };

/** Resolves once each host holds a lease of its own, one of them is the leader, and jobs are running. */
export async function startWorkload(options: WorkloadOptions, after: Kit["after"]): Promise<Workload> {
  const { url, losslessFailover, folder } = options;
  const hosts: Host[] = [];
  for (const name of HOSTS) {
    const host = await startHost(name, losslessFailover ? `${url}?losslessFailover=true` : url, folder);
    after(() => host.stop());
    for (const key of [name, "leader"]) host.contendFor(key, { keepAlive: true });
    hosts.push(host);
  }
  const commitsMs = await startSqlWriter(url, after);

  function historySoFar(): History {
    const files = hosts.map(({ file }) => file);
    return readHistory(files, { judged: { exclusion: true }, logs: [] });
  }

  function until(what: string, holds: (history: History) => boolean): Promise<void> {
    return waitUntil({ what, ...WAITING }, async () => holds(historySoFar()));
  }

  function untilGranted(key: string, times: number): Promise<void> {
    return until(
      `grant ${times} of ${key}`,
      ({ leases }) => leases.filter((each) => each.key === key).length >= times,
    );
  }

  async function untilWorking(): Promise<void> {
    const [sinceMs, sinceWallMs] = [performance.now(), Date.now()];
    await until("every host takes a lock", (history) =>
      HOSTS.every((host) => freeGrantsMs(history, host).some((atMs) => atMs > sinceMs)),
    );
    await until("a run starts", ({ runs }) => runs.some(({ scheduled = 0 }) => scheduled > sinceWallMs));
  }

  for (const key of [...HOSTS, "leader"]) await untilGranted(key, 1);
  await untilWorking();
  const firstDueMs = Math.ceil(Date.now() / RUN_EVERY_MS) * RUN_EVERY_MS;

  return {
    contendFor(key, how) {
      for (const host of hosts) host.contendFor(key, how);
    },
    untilGranted,
    untilWorking,
    async untilCaughtUp() {
      for (let dueMs = firstDueMs, nowMs = Date.now(); dueMs <= nowMs; dueMs += RUN_EVERY_MS) {
        const what = `the run of ${new Date(dueMs).toISOString()} starts`;
        await until(what, ({ runs }) => runs.some(({ scheduled }) => scheduled === dueMs));
      }
    },
    async finish() {
      await untilWorking();
      await Promise.all(hosts.map((host) => host.stop()));
      const history = historySoFar();
      writePhase(folder, history);
      return {
        history,
        outageMs: longestGapMs(commitsMs),
        pausesMs: HOSTS.map((host) => longestGapMs(freeGrantsMs(history, host))),
        lost: history.leases.filter(({ signal }) => signal !== undefined).map(({ key }) => key),
        quarantines: hosts.reduce((sum, { quarantines }) => sum + quarantines, 0),
      };
    },
  };
}

/** Writes as often as a host locks, and reconnects after each error. Resolves to the growing list of commit times. */
async function startSqlWriter(url: string, after: Kit["after"]): Promise<readonly number[]> {
  // Short timeouts, because a writer that is slow to notice the end of an outage would excuse a slow locker.
  const pool = new pg.Pool({
    connectionString: url,
    max: 1,
    connectionTimeoutMillis: 1_000,
    query_timeout: 2_000,
  });
  // Errors are expected, and show as a gap between the commits.
  const ignore = (): void => undefined;
  pool.on("error", ignore).on("connect", (client) => client.on("error", ignore));
  after(() => pool.end());

  const commitsMs: number[] = [];
  const write = async (): Promise<void> => {
    while (!pool.ending) {
      const committed = pool.query("CREATE TABLE IF NOT EXISTS writes (); INSERT INTO writes DEFAULT VALUES");
      await committed.then(() => commitsMs.push(performance.now()), ignore);
      await sleep(STEP_MS);
    }
  };
  void write();
  await waitUntil({ what: "plain SQL commits", ...WAITING }, async () => commitsMs.length > 0);
  return commitsMs;
}

function freeGrantsMs({ leases }: History, host: string): readonly number[] {
  return leases
    .filter(({ client, key }) => client === host && key.startsWith(FREE_KEY_PREFIX))
    .map(({ acquiredMs }) => acquiredMs);
}

function longestGapMs(timesMs: readonly number[]): number {
  return Math.max(...timesMs.map((atMs, i) => atMs - (timesMs[i - 1] ?? atMs)));
}
