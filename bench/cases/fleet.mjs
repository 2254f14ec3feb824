/** Many hosts on the same servers. Each host has its own client and connections, but they share two processes. */
import { setTimeout as sleep } from "node:timers/promises";
import { OURS, PERMITS, POLLING } from "../fleet/hosts.mjs";
import { startThrottle } from "../fleet/throttle.mjs";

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

/** Idle candidates for one leadership. @type {Case} */
export async function fleetLeaders(tools) {
  const peers = {
    PostgreSQL: ["advisory lock"],
    MariaDB: ["GET_LOCK"],
    "3 × Redis": [],
    etcd: ["etcd3's election"],
  };
  const rows = await rowsFor(tools, { peers }, async (fleet) => {
    await fleet.call("lead", { key: "leader" });
    await fleet.during(20_000);
    const { seconds, requests, connections } = await fleet.during(10_000);
    return [requests / seconds / fleet.hosts, connections];
  });
  return tableOf(["requests/s per candidate and server", "connections per server"], rows);
}

/** Every host has the same 50 jobs, which are all due in the same second. @type {Case} */
export async function fleetTick(tools) {
  const rows = await rowsFor(tools, { peers: { PostgreSQL: [], MariaDB: [] } }, async (fleet) => {
    const due = new Date(1_000 * Math.ceil(Date.now() / 1_000) + (tools.quick ? 5_000 : 35_000));
    const cron = `${due.getUTCSeconds()} ${due.getUTCMinutes()} * * * *`;
    await fleet.call("schedule", { jobs: 50, cron, holdMs: 1_500 });
    await sleep(due - Date.now() - 500);
    // A spare connection would stay open for ten seconds.
    const { waitsMs, connections } = await fleet.during(10_000);
    // On a small machine, a hundred hosts can take longer than that.
    for (let second = 10; second < 60 && waitsMs.length < 50; second++) {
      await sleep(1_000);
      waitsMs.push(...(await fleet.call("report")).flatMap((report) => report.waitsMs));
    }
    return [waitsMs.length, Math.max(...waitsMs) / 1_000, connections];
  });
  return tableOf(["runs started, of 50", "latest start, s", "connections"], rows);
}

/** Ten hosts make 200 calls a second on free keys, while their servers slow down and recover. @type {Case} */
export async function fleetOverload(tools) {
  const phases = { healthy: 0, "at 5 ms per request": 5, "at 20 ms": 20, recovered: 0 };
  const peers = {
    PostgreSQL: [],
    MariaDB: [],
    "3 × Redis": ["redis-semaphore", "redis-semaphore, pipelined"],
  };
  const rows = await rowsFor(tools, { peers, hosts: 10, isThrottled: true }, async (fleet) => {
    await fleet.call("arrive", { perHostAndSecond: 20 });
    const rates = [];
    for (const costMs of Object.values(phases)) {
      for (const throttle of fleet.servers) throttle.costMs = costMs;
      // A collapse only begins once a backlog has built up.
      await fleet.during(6_000);
      const { waitsMs, seconds } = await fleet.during(6_000);
      rates.push(waitsMs.length / seconds);
    }
    return rates;
  });
  return tableOf(
    Object.keys(phases).map((phase) => `locks/s, ${phase}`),
    rows,
  );
}

/** Two hosts lock 1,000 new keys a second, in a table in which half of the rows have passed their retention. @type {Case} */
export async function fleetCleanup(tools) {
  const { default: pg } = await import("pg");
  const table = "quorum_lock.quorum_lock";
  const rows = await rowsFor(tools, { peers: { PostgreSQL: [] }, hosts: 2 }, async (fleet) => {
    const client = new pg.Client(fleet.servers[0].url);
    await client.connect();
    tools.after(() => client.end());
    await client.query(`INSERT INTO ${table} (key, counter, expires_at, retain_until)
      SELECT ('order-' || md5(i::text))::bytea, 1, 'epoch', now() + (i % 2 * 2 - 1) * interval '1 hour'
      FROM generate_series(1, ${tools.quick ? 10_000 : 1_000_000}) AS i ORDER BY 1`);
    const expired = async () =>
      (await client.query(`SELECT count(*)::int FROM ${table} WHERE retain_until < now()`)).rows[0].count;

    const before = await expired();
    await fleet.call("arrive", { perHostAndSecond: 500 });
    const { waitsMs, seconds } = await fleet.during(10_000);
    return [waitsMs.length / seconds, (before - (await expired())) / seconds];
  });
  return tableOf(["new keys/s", "rows purged/s"], rows);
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

async function startFleet(tools, { setup, library, hosts = tools.quick ? 4 : 100, isThrottled = false }) {
  const started = await SETUPS[setup](tools);
  const servers = isThrottled
    ? await Promise.all(started.map((each) => startThrottle(each, tools)))
    : started;
  const workers = Array.from({ length: PROCESSES }, () => tools.startWorker(WORKER));
  const call = (name, argument) => Promise.all(workers.map((worker) => worker.ask(name, argument)));
  await call("openHosts", { library, urls: servers.map(({ url }) => url), count: hosts / PROCESSES });

  // HTTP/2 bypasses the sockets' methods, so the workers can't count etcd's requests or connections.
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
      connections: setup === "etcd" ? null : sum(all("connections")) / servers.length,
    };
  }
  return { hosts, servers, call, during };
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
