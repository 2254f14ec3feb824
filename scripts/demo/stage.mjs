/**
 * The demo's servers and workers. The test harness starts them, so they don't even outlive a kill -9 of the
 * demo.
 */
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import pg from "pg";
import { postgresMarksSchema } from "quorum-lock/guard/postgres";
import { signal as sendSignal, startGuarded } from "../../test/support/servers/guarded-process.mjs";
import { compile } from "../compile.mjs";
import { CONTAINERS_FIRST, prepareServers } from "../servers.mjs";
import { lineOf } from "./narration.mjs";

const SERVERS = ["redis-7", "etcd-3.5", "memcached-1.6.38", "postgres"];
const WORKER = fileURLToPath(new URL("payment-worker.mjs", import.meta.url));
const ACCOUNT = "alice";
/** Shorter than the default, so that nobody has to watch a frozen worker for long. */
const TTL = "5s";
const MAX_STEP_MS = 60_000;
const POLL_MS = 10;
const PROGRESS_MS = 5_000;

/** Resolves to whether all servers were found. Otherwise it has printed how to install them. */
export async function findServers() {
  console.log("Finding the servers (downloads stay in .cache/servers):");
  const report = () => console.log(`  still working after ${Math.round(process.uptime())} s`);
  const progress = setInterval(report, PROGRESS_MS);
  return prepareServers(SERVERS, CONTAINERS_FIRST).finally(() => clearInterval(progress));
}

/** Starts the servers and calls `play`. Everything has stopped by the time this resolves or rejects. */
export async function withStage({ balance, signal }, play) {
  const cleanups = [];
  const ended = new AbortController();
  const scope = { signal: AbortSignal.any([signal, ended.signal]), defer: (step) => cleanups.unshift(step) };
  try {
    await play(await setStage(scope, balance));
  } finally {
    ended.abort();
    for (const cleanup of cleanups) await cleanup();
    // If Ctrl-C has killed the compiler, which runs synchronously, our own signal handler is still waiting
    // for its turn.
    await sleep(POLL_MS);
  }
}

async function setStage(scope, balance) {
  const [redis, etcd, memcached, postgres] = await startServers(scope);
  const database = await createAccount(scope, postgres.url, balance);
  const approvals = await startApprovalService(scope);
  const env = {
    QUORUM_LOCK_BACKENDS: [redis, etcd, memcached].map(({ url }) => url).join(),
    QUORUM_LOCK_TTL: TTL,
    DATABASE_URL: postgres.url,
  };

  const events = [];
  const startedMs = performance.now();
  const report = (who, details) => {
    const atMs = Math.round(performance.now() - startedMs);
    events.push({ atMs, who, ...details });
    console.log(lineOf({ atMs, who, ...details }));
  };

  return {
    events,
    startWorker: (name, amount) => startWorker(scope, { name, amount, env, approvals, report }),
    balance: async () => (await database.query("SELECT balance FROM accounts")).rows[0].balance,
    async killRedis() {
      await redis.stop();
      report("Redis", { event: "killed" });
    },
  };
}

async function startServers({ signal, defer }) {
  const { startServer } = await import(new URL("start-server.js", compile("test/support/servers")).href);
  const servers = [];
  for (const name of SERVERS) {
    signal.throwIfAborted();
    const server = await startServer(name);
    defer(() => server.stop());
    servers.push(server);
    console.log(`  ${server.url}`);
  }
  return servers;
}

async function createAccount({ defer }, url, balance) {
  const database = new pg.Pool({ connectionString: url, query_timeout: MAX_STEP_MS });
  // Ctrl-C also reaches PostgreSQL, which then closes our idle connection.
  database.on("error", () => undefined);
  defer(() => database.end());

  await database.query(postgresMarksSchema());
  await database.query("CREATE TABLE accounts (id text PRIMARY KEY, balance integer NOT NULL)");
  await database.query("INSERT INTO accounts VALUES ($1, $2)", [ACCOUNT, balance]);
  return database;
}

/**
 * A worker waits for this service between its read and its write, so we can freeze it there without a race.
 */
async function startApprovalService({ defer }) {
  const waiting = new Map();
  const server = createServer((request, response) => waiting.set(request.url.slice(1), response));
  await once(server.listen(0, "127.0.0.1"), "listening");
  defer(() => server.close().closeAllConnections());

  return {
    urlFor: (name) => `http://127.0.0.1:${server.address().port}/${name}`,
    isWaiting: (name) => waiting.has(name),
    approve(name) {
      waiting.get(name).end();
      waiting.delete(name);
    },
  };
}

function startWorker(scope, { name, amount, env, approvals, report }) {
  const worker = spawnWorker(scope, amount, { ...env, APPROVAL_URL: approvals.urlFor(name) });
  let reported = 0;

  /** Reports the worker's events while it waits. */
  async function waitFor(condition) {
    const deadlineMs = performance.now() + MAX_STEP_MS;
    do {
      await sleep(POLL_MS, undefined, { signal: scope.signal });
      const events = worker.events();
      while (reported < events.length) report(name, events[reported++]);
      if (condition()) return;
    } while (worker.running() && performance.now() < deadlineMs);
    throw new Error(`worker ${name} did not finish its payment. Its output was:\n${worker.output()}`);
  }

  return {
    async freezeBeforeWrite() {
      await waitFor(() => approvals.isWaiting(name));
      sendSignal(worker.pid, "SIGSTOP");
      report(name, { event: "frozen" });
    },
    resume() {
      sendSignal(worker.pid, "SIGCONT");
      report(name, { event: "resumed" });
    },
    /** Approves the payment, and resolves to the worker's last event once it has exited. */
    async finish() {
      await waitFor(() => approvals.isWaiting(name));
      approvals.approve(name);
      await waitFor(() => !worker.running());
      return worker.events().at(-1);
    },
  };
}

function spawnWorker({ defer }, amount, env) {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-worker-"));
  const log = join(folder, "output");
  const file = openSync(log, "a");
  const program = { command: process.execPath, args: [WORKER, ACCOUNT, String(amount)], env };
  const { pid, running, ended } = startGuarded(program, { folder, output: file });
  closeSync(file);
  defer(async () => {
    if (running()) sendSignal(pid, "SIGKILL");
    await ended;
    rmSync(folder, { recursive: true, force: true });
  });

  const output = () => readFileSync(log, "utf8");
  // The other lines are the library's warnings, such as the one about the dead server.
  const events = () => (output().match(/^\{"event".*\n/gm) ?? []).map((line) => JSON.parse(line));
  return { pid, running, output, events };
}
