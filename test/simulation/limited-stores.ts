/** Adapters for a {@link LimitedServer}. Each uses the real connections and lanes as the adapter of that name does. */
import type { Clock } from "../../src/backends/connection/clock.js";
import type { DialOptions } from "../../src/backends/connection/dialer.js";
import { shareConnection } from "../../src/backends/connection/kept-connection.js";
import { sharePool } from "../../src/backends/connection/pool.js";
import { notConnectedFault } from "../../src/core/store/backend-errors.js";
import type { Backend } from "../../src/core/store/backend.js";
import { createBatcher } from "../../src/core/store/batcher.js";
import { callerOfAll, RENEWALS, type Caller } from "../../src/core/store/caller.js";
import type { FastPath, Store } from "../../src/core/store/store.js";
import type { LimitedServer, ServerConnection, Statement } from "./limited-server.js";
import type { StoreWithJobs } from "../../src/core/store/stores-jobs.js";
import { withJobs } from "../tools/with-jobs.js";

export const STORE_KINDS = {
  redis: { isDurable: false, hasFastPath: true, connects: "in order" },
  /** Volatile, with a read and a write for each lock. */
  memcached: { isDurable: false, hasFastPath: false, connects: "in order" },
  postgres: { isDurable: true, hasFastPath: true, connects: "pool" },
  mysql: { isDurable: true, hasFastPath: false, connects: "pool" },
  /** Also stands for etcd and Consul. */
  mongodb: { isDurable: true, hasFastPath: false, connects: "in any order" },
} as const;
export type StoreKind = keyof typeof STORE_KINDS;

type Use = <T>(work: (connection: ServerConnection) => Promise<T>, caller?: Caller) => Promise<T>;

const MAX_KEYS = 64;

export function backendOn(server: LimitedServer, kind: StoreKind, clock: Clock): Backend {
  const { backend } = server;
  const capabilities = { wakes: false, inProcess: false, durable: STORE_KINDS[kind].isDurable };
  return {
    ...backend,
    capabilities: { ...backend.capabilities, ...capabilities, acquireRoundTrips: 1 },
    open: (deployment) => storeOn(server, withJobs(backend.open(deployment)), { kind, clock }),
  };
}

function storeOn(
  server: LimitedServer,
  remote: StoreWithJobs<unknown>,
  { kind, clock }: { readonly kind: StoreKind; readonly clock: Clock },
): Store<unknown> {
  const { isDurable, hasFastPath, connects } = STORE_KINDS[kind];
  const { name } = server.backend;
  const isInOrder = connects !== "in any order";
  const options: DialOptions<ServerConnection> = {
    name,
    clock,
    isInOrder,
    isVolatile: !isDurable,
    dial: (link) => server.dial(link, { isInOrder }),
    ...(isDurable && { isStillWorking: (rival, stalled) => rival.isWorkingFor(stalled.client.sessionId) }),
    faultOf: (error) => notConnectedFault(name, error),
    connectTimeout: () => undefined,
  };
  const pool =
    connects === "pool"
      ? sharePool({}, { ...options, backend: name, server: name, maxConnections: undefined })
      : undefined;
  const kept = shareConnection({}, options);
  const use: Use = pool?.use ?? ((work) => kept.use(({ client }) => work(client)));

  const send =
    (commits: boolean) =>
    <T>(caller: Caller | undefined, run: () => Promise<T>): Promise<T> =>
      use((connection) => connection.request({ keys: 1, commits, run }), caller);
  const sendAll =
    (commits: boolean) =>
    <Op, T>(caller: Caller | undefined, ops: readonly Op[], run: (op: Op) => Promise<T>): Promise<T[]> =>
      use(
        (connection) =>
          connection.request({ keys: ops.length, commits, run: () => Promise.all(ops.map(run)) }),
        caller,
      );
  const [read, write, readAll, writeAll] = [send(false), send(true), sendAll(false), sendAll(true)];

  return {
    ...remote,
    wakeUps: kind === "postgres" ? remote.wakeUps : undefined,
    connectivity: pool ?? kept,
    close: () => (pool ?? kept).leave(),
    read: (key, intent) => read(intent.caller, () => remote.read(key, intent)),
    swap(key, next, condition) {
      const run = () => remote.swap(key, next, condition);
      if (kind !== "postgres") return write(condition.caller, run);
      const statement = { keys: 1, commits: condition.mayBeLost !== true, rows: [key], run };
      return use((connection) => connection.request(statement), condition.caller);
    },
    swapMetadata: (text, seen, origin) => write(undefined, () => remote.swapMetadata(text, seen, origin)),
    readJob: (job, intent) => read(intent.caller, () => remote.readJob(job, intent)),
    swapJob: (job, text, seen, until, caller) => write(caller, () => remote.swapJob(job, text, seen, until)),
    fast: hasFastPath
      ? fastPathOn(remote.fast as FastPath, { server, use, isBatched: pool !== undefined })
      : undefined,
    batches:
      connects === "in order"
        ? undefined
        : {
            maxKeys: MAX_KEYS,
            ...(pool && { connections: pool.limit, maxJobs: MAX_KEYS }),
            readMany: (keys, intent) => readAll(intent.caller, keys, (key) => remote.read(key, intent)),
            readJobs: (jobs, intent) => readAll(intent.caller, jobs, (job) => remote.readJob(job, intent)),
            swapMany: (swaps) =>
              writeAll(
                callerOfAll(swaps.map(({ condition }) => condition)),
                swaps,
                ({ key, next, condition }) => remote.swap(key, next, condition),
              ),
            swapJobs: (swaps) =>
              writeAll(callerOfAll(swaps), swaps, ({ name: job, text, seen }) =>
                remote.swapJob(job, text, seen),
              ),
          },
  };
}

/** As on PostgreSQL, a release doesn't wait for the disk, and a batch is closed when it has its connection. */
function fastPathOn(
  remote: FastPath,
  {
    server,
    use,
    isBatched,
  }: { readonly server: LimitedServer; readonly use: Use; readonly isBatched: boolean },
): FastPath {
  const [ordinary, urgent] = [undefined, RENEWALS].map((batchCaller) =>
    createBatcher<Statement<unknown>, ServerConnection>({
      backend: server.backend.name,
      max: 2 * MAX_KEYS,
      use: (work) => use(work, batchCaller),
      fits: (first, other) => first.commits === other.commits,
      async run(connection, queued) {
        const run = () => Promise.all(queued.map(({ op }) => op.run()));
        const commits = queued.some(({ op }) => op.commits);
        const rows = queued.flatMap(({ op }) => op.rows ?? []);
        const replies =
          queued.length === 0 ? [] : await connection.request({ keys: queued.length, commits, rows, run });
        queued.forEach(({ resolve }, i) => resolve(replies[i]));
      },
    }),
  );
  const send = <T>(
    commits: boolean,
    caller: Caller | undefined,
    run: () => Promise<T>,
    rows: readonly string[] = [],
  ): Promise<T> => {
    const statement = { keys: 1, commits, rows: isBatched ? rows : [], run };
    const batcher = isBatched ? (caller?.isUrgent === true ? urgent : ordinary) : undefined;
    return batcher?.add(statement, caller) ?? use((connection) => connection.request(statement), caller);
  };

  return {
    acquire(request, metadata, caller) {
      const run = () => remote.acquire(request, metadata);
      if (request.ticket === undefined) return send(true, caller, run);
      // A ticket needs no flush. If its row is locked, the session takes over.
      return send(false, caller, async () => (server.isRowLocked(request.key) ? undefined : run()));
    },
    extend: (request, metadata, caller) =>
      send(true, caller, () => remote.extend(request, metadata), [request.key]),
    release: (key, owner) => send(false, undefined, () => remote.release(key, owner)),
  };
}
