/**
 * Many hosts on the same servers. Each host has its own client and connections, but they share two processes.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { OURS, PERMITS, POLLING } from "../fleet/hosts.mjs";

/** @typedef {(tools: import("../tools.mjs").Tools) => Promise<import("../tools.mjs").Table>} Case */

const WORKER = new URL("../fleet/worker.mjs", import.meta.url);
const PROCESSES = 2;

const one = (name, args) => async (tools) => [await tools.startServer(name, { args })];
const SETUPS = {
  PostgreSQL: one("postgres", ["--max_connections=500"]),
  MariaDB: one("mariadb", ["--max-connections=500"]),
  "3 × Redis": (tools) => tools.startRedises(3),
  etcd: one("etcd-3.5", []),
};

const CONTENTION_COLUMNS = [
  "lock",
  "locks/s",
  "median wait, ms",
  "longest wait, ms",
  "requests per lock and server",
  "failed calls",
];

/** Measures for twice `warmUpMs`. */
const contend =
  (label, plan, warmUpMs = 5_000) =>
  async (fleet) => {
    await fleet.call("contend", { key: "busy", ...plan });
    await fleet.during(warmUpMs);
    const { seconds, waitsMs, unfinishedMs, requests, failures } = await fleet.during(2 * warmUpMs);
    const locks = waitsMs.length;
    const medianMs = waitsMs.toSorted((a, b) => a - b)[locks >> 1] ?? null;
    return [
      label,
      locks / seconds,
      medianMs,
      Math.max(...waitsMs, ...unfinishedMs),
      requests / locks,
      failures,
    ];
  };

/** One key that is held for 5 ms, and a full semaphore whose permits are held for 200 ms. @type {Case} */
export async function fleetContention(tools) {
  const mutexes = {
    PostgreSQL: ["advisory lock"],
    MariaDB: ["GET_LOCK"],
    "3 × Redis": ["redis-semaphore"],
    etcd: ["etcd3's election"],
  };
  const semaphores = { PostgreSQL: [], "3 × Redis": ["redis-semaphore"] };

  return tableOf(CONTENTION_COLUMNS, [
    ...(await rowsFor(tools, { peers: mutexes }, contend("one key", { holdMs: 5 }))),
    ...(await rowsFor(
      tools,
      { peers: semaphores },
      contend(`${PERMITS} permits`, { kind: "permit", holdMs: 200 }),
    )),
  ]);
}

/** What the wait queue on etcd gains and costs. @type {Case} */
export async function fleetTurns(tools) {
  const peers = { etcd: [POLLING, "etcd3's election"] };
  const rowsOf = (hosts, holdMs, warmUpMs) =>
    rowsFor(tools, { peers, hosts }, contend(`${hosts} hosts, ${holdMs} ms each`, { holdMs }, warmUpMs));
  return tableOf(CONTENTION_COLUMNS, [...(await rowsOf(10, 5, 4_000)), ...(await rowsOf(30, 500, 15_000))]);
}

function tableOf(columns, rows) {
  return { columns: ["servers", "library", ...columns], rows };
}

/** Measures quorum-lock and then its peers in each setup, each on new servers. */
async function rowsFor(tools, { peers, ...options }, measure) {
  const rows = [];
  for (const [setup, libraries] of Object.entries(peers)) {
    for (const library of [OURS, ...libraries]) {
      const cells = await tools.scope(async () =>
        measure(await startFleet(tools, { setup, library, ...options })),
      );
      rows.push([setup, library, ...cells]);
      tools.progress(`${setup}, ${library}`);
    }
  }
  return rows;
}

async function startFleet(tools, { setup, library, hosts = tools.quick ? 4 : 100 }) {
  const servers = await SETUPS[setup](tools);
  const workers = Array.from({ length: PROCESSES }, () => tools.startWorker(WORKER));
  const call = (name, argument) => Promise.all(workers.map((worker) => worker.ask(name, argument)));
  await call("openHosts", { library, urls: servers.map(({ url }) => url), count: hosts / PROCESSES });

  // HTTP/2 bypasses the sockets' methods, so the workers can't count etcd's requests.
  const etcdRequests = () => (setup === "etcd" ? messagesReceivedBy(servers[0]) : 0);

  /** Resolves to what has happened in that time. Counts are per server. */
  async function during(ms) {
    await call("report");
    const [startedAt, before] = [performance.now(), await etcdRequests()];
    await sleep(tools.quick ? ms / 10 : ms);
    const reports = await call("report");
    const all = (field) => reports.flatMap((report) => report[field]);
    return {
      seconds: (performance.now() - startedAt) / 1_000,
      waitsMs: all("waitsMs"),
      unfinishedMs: all("unfinishedMs"),
      failures: sum(all("failures")),
      requests: sum(all("requests")) / servers.length + (await etcdRequests()) - before,
    };
  }
  return { call, during };
}

async function messagesReceivedBy({ port }) {
  const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  return sum(
    [...metrics.matchAll(/^grpc_server_msg_received_total.* (\S+)$/gm)].map(([, count]) => Number(count)),
  );
}

function sum(numbers) {
  return numbers.reduce((total, each) => total + each, 0);
}
