// A PostgreSQL primary and its standby under Patroni, with etcd and HAProxy. Patroni's timing is the default.
import { spawnSync } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { ServerName } from "../../../scripts/servers.mjs";
import { killTree } from "./process-tree.mjs";
import { startKind, type Seat } from "./running-server.js";
import { startEtcd } from "./start-etcd.js";
import { startHaproxy, type RunningHaproxy, type Target } from "./start-haproxy.js";
import { UNPRIVILEGED } from "./start-sql.js";
import { startTcpProxy, type TcpProxy } from "./tcp-proxy.js";
import { waitUntil } from "./wait-until.js";

export const PATRONI_SERVERS: readonly ServerName[] = ["patroni", "etcd-3.5", "haproxy"];

export type Replication = "synchronous" | "asynchronous";

export interface PatroniCluster {
  /** Clients connect to its `url`. */
  readonly balancer: RunningHaproxy;
  /** Waits until this node is the primary, and HAProxy sends all connections there. */
  untilPrimary(node: PatroniNode): Promise<void>;
  /** Waits for a primary that gets all connections, and a standby that streams from it. */
  untilHealthy(): Promise<Roles>;
}

interface Roles {
  readonly primary: PatroniNode;
  readonly standby: PatroniNode;
}

interface PatroniNode extends Target {
  readonly links: Links;
  /** Calls Patroni's REST API, with POST if there is a body. */
  call(path: string, body?: object): Promise<Response>;
  /** Kills PostgreSQL, which Patroni then restarts. */
  killPostgres(): Promise<void>;
  /** Kills Patroni and PostgreSQL. */
  kill(): Promise<void>;
  /** Starts a node that was killed, with its data. */
  restart(): Promise<void>;
  log(): string;
}

/**
 * From the node to etcd, and from its peer to the node. HAProxy bypasses them, so clients can reach an
 * isolated node.
 */
type Links = Readonly<Record<"etcd" | "replication" | "api", TcpProxy>>;

type After = (stop: () => unknown) => void;

interface NodeOptions {
  readonly name: string;
  readonly replication: Replication;
  readonly etcdPort: number;
}

const SETTLE_TIMEOUT_MS = 180_000;
/** The reply to a switchover only comes when it is over. */
const CALL_TIMEOUT_MS = 60_000;
/** Each question costs Patroni a query. */
const POLL_INTERVAL_MS = 250;

/**
 * Resolves when the cluster is healthy. Each server is stopped through `after`, even if a later one fails to
 * start.
 */
export async function startPatroniCluster(replication: Replication, after: After): Promise<PatroniCluster> {
  const etcd = await startEtcd("etcd-3.5");
  after(() => etcd.stop());

  const a = await startNode({ name: "a", replication, etcdPort: etcd.port }, after);
  await until("the first node is the primary", [a], () => hasRole(a, "primary"));
  const b = await startNode({ name: "b", replication, etcdPort: etcd.port }, after);
  const balancer = await startHaproxy([a, b]);
  after(() => balancer.stop());

  async function isServing(node: PatroniNode): Promise<boolean> {
    return (await balancer.targetsInUse()).join() === node.name && hasRole(node, "primary");
  }

  async function untilHealthy(): Promise<Roles> {
    let [primary, standby] = [a, b];
    await until("the cluster is healthy", [a, b], async () => {
      [primary, standby] = (await hasRole(a, "primary")) ? [a, b] : [b, a];
      const isStreaming = (await statusOf(standby.apiPort)).replication_state === "streaming";
      return isStreaming && (await hasRole(standby, replication)) && isServing(primary);
    });
    return { primary, standby };
  }

  await untilHealthy();
  return {
    balancer,
    untilPrimary: (node) => until(`${node.name} is the primary`, [a, b], () => isServing(node)),
    untilHealthy,
  };
}

async function startNode(options: NodeOptions, after: After): Promise<PatroniNode> {
  const links = {
    etcd: await startTcpProxy({ targetPort: options.etcdPort }),
    // The node's own ports aren't known yet.
    replication: await startTcpProxy({ targetPort: 0 }),
    api: await startTcpProxy({ targetPort: 0 }),
  };
  for (const link of Object.values(links)) after(() => link.close());

  const fileOf = ({ dir }: Seat): string => join(dir, "patroni.yml");
  const { running } = await startKind({
    server: "patroni",
    furtherPorts: 1,
    keepsData: true,
    uid: UNPRIVILEGED,
    program: ({ command }) => requireReachable(command),
    portTaken: /address already in use/i,
    url: ({ port }) => `postgres://postgres@127.0.0.1:${port}/postgres`,
    args: (seat) => [fileOf(seat)],
    env: ({ dir }) => ({ HOME: dir }),
    wipe(seat) {
      links.replication.targetPort = seat.port;
      links.api.targetPort = seat.furtherPorts[0] as number;
      // JSON is YAML too.
      return writeFile(fileOf(seat), JSON.stringify(configOf(seat, links, options)));
    },
    answers: async ({ token }) => (await statusOf(links.api.targetPort)).tags?.token === token,
  });

  /**
   * Patroni detaches PostgreSQL, so it isn't among the processes of `running`. If the test's process is
   * killed, the node's folder is removed, and PostgreSQL shuts down within a minute because its pid file is
   * gone.
   */
  async function killPostgres(): Promise<void> {
    // There is no file while PostgreSQL is shut down.
    const text = await readFile(join(running.dir, "data", "postmaster.pid"), "utf8").catch(() => "");
    const pid = Number.parseInt(text, 10);
    if (pid > 0) await killTree(pid);
  }

  const kill = (): Promise<void> => running.kill().then(killPostgres);
  after(() => kill().then(() => running.stop()));

  const apiPort = links.api.targetPort;
  return {
    name: options.name,
    port: running.port,
    apiPort,
    links,
    call: (path, body) => call(apiPort, path, body),
    killPostgres,
    kill,
    restart: () => running.restart("kept"),
    log: () => running.log(),
  };
}

/**
 * A copy in another folder wouldn't help, because conda-forge's PostgreSQL reads its files from where it was
 * installed.
 */
async function requireReachable(command: string): Promise<string> {
  const { error } = spawnSync(command, ["--version"], { uid: UNPRIVILEGED, gid: UNPRIVILEGED, cwd: "/" });
  if (error === undefined) return command;
  const remedy = "run the tests as an ordinary user, or in a checkout that every user can read";
  throw new Error(`PostgreSQL refuses to run as root, and no other user may run ${command}; ${remedy}`, {
    cause: error,
  });
}

function configOf({ dir, found, token }: Seat, links: Links, { name, replication }: NodeOptions): object {
  const behind = ({ port, targetPort }: TcpProxy): object => ({
    listen: `127.0.0.1:${targetPort}`,
    connect_address: `127.0.0.1:${port}`,
  });
  return {
    scope: "test",
    name,
    tags: { token },
    restapi: behind(links.api),
    // Without use_proxies, Patroni would discover etcd's own address and bypass the link.
    etcd3: { hosts: [`127.0.0.1:${links.etcd.port}`], use_proxies: true },
    watchdog: { mode: "off" },
    bootstrap: {
      dcs: { synchronous_mode: replication === "synchronous", postgresql: { use_pg_rewind: true } },
      initdb: [{ encoding: "UTF8" }, "no-locale", "no-sync"],
    },
    postgresql: {
      ...behind(links.replication),
      data_dir: join(dir, "data"),
      bin_dir: dirname(found.command),
      basebackup: [{ checkpoint: "fast" }, "no-sync"],
      authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
      pg_hba: ["host all,replication all 127.0.0.1/32 trust"],
      parameters: { unix_socket_directories: dir, shared_buffers: "32MB" },
    },
  };
}

function call(port: number, path: string, body?: object): Promise<Response> {
  return fetch(`http://127.0.0.1:${port}${path}`, {
    signal: AbortSignal.timeout(CALL_TIMEOUT_MS),
    ...(body && { method: "POST", body: JSON.stringify(body) }),
  });
}

interface Status {
  readonly replication_state?: string;
  readonly tags?: { readonly token: string };
}

async function statusOf(apiPort: number): Promise<Status> {
  return (await (await call(apiPort, "/patroni")).json()) as Status;
}

async function hasRole(node: PatroniNode, role: "primary" | Replication): Promise<boolean> {
  return (await node.call(`/${role}`)).ok;
}

function until(what: string, nodes: readonly PatroniNode[], ask: () => Promise<boolean>): Promise<void> {
  const detail = (): string =>
    nodes.map((node) => `${node.name} said:\n${node.log().slice(-4_000)}`).join("\n");
  return waitUntil({ what, timeoutMs: SETTLE_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, detail }, ask);
}
