// A PostgreSQL, a MariaDB or a MySQL. Initializing the data folder takes longest, so it is made once and
// copied.
import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, realpathSync } from "node:fs";
import { cp, rm, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join, relative } from "node:path";
import { promisify } from "node:util";
import { serversFolder } from "../../../scripts/servers/debian-packages.mjs";
import { placeFolder, withScratch } from "../../../scripts/servers/place-folder.mjs";
import type { ResolvedServer } from "../../../scripts/servers.mjs";
import { newPostgresData } from "./postgres-data.mjs";
import {
  isInContainer,
  listenAddressOf,
  startKind,
  type RunningServer,
  type Seat,
} from "./running-server.js";
import { startBody, type Body } from "./server-body.js";
import type { StartOptions } from "./start-options.js";
import { waitUntil } from "./wait-until.js";

const run = promisify(execFile);
/** Of this user, who may not be able to write to the project. */
const TEMPLATES = join(tmpdir(), `quorum-lock-data-${process.getuid?.()}`);
const INIT = { timeout: 60_000 };
const MYSQL_INIT_MS = 180_000;
/** PostgreSQL refuses to run as root. Debian's number for the user "nobody"; only the number matters. */
export const UNPRIVILEGED: number | undefined = process.getuid?.() === 0 ? 65_534 : undefined;

const dataOf = ({ dir }: Seat): string => join(dir, "data");

/** With `trust` on loopback. */
export async function startPostgres(
  options: StartOptions = {},
  server: "postgres" | "postgres-18" = "postgres",
): Promise<RunningServer> {
  const { running } = await startKind({
    server,
    port: options.port,
    keepsData: true,
    uid: UNPRIVILEGED,
    program: async (found) => (found.origin === "docker" ? found.command : reachable(found)),
    portTaken: /address already in use/i,
    url: ({ port }) => `postgres://postgres@127.0.0.1:${port}/postgres`,
    args: (seat) => [
      "-D",
      dataOf(seat),
      `--port=${seat.port}`,
      `--listen_addresses=${listenAddressOf(seat)}`,
      // The image's entry point connects through the default socket.
      ...(isInContainer(seat) ? [] : [`--unix_socket_directories=${seat.dir}`]),
      "--shared_buffers=32MB",
      "--max_connections=60",
      // By default, each server that a test kills would leave its segments in /dev/shm.
      "--dynamic_shared_memory_type=mmap",
      ...(options.args ?? []),
    ],
    env: (seat) => ({ ...(isInContainer(seat) && postgresImageSettings(seat)), ...options.env }),
    wipe: (seat) =>
      isInContainer(seat)
        ? rm(dataOf(seat), { recursive: true, force: true })
        : newPostgresData(dataOf(seat), {
            template: join(TEMPLATES, `postgres-${seat.found.version}-${UNPRIVILEGED ?? "own"}`),
            initdb: join(dirname(realpathSync(seat.found.command)), "initdb"),
            env: { ...process.env, ...seat.found.env },
            uid: UNPRIVILEGED,
          }),
    // The image first starts a temporary server, which doesn't listen on TCP.
    answers: (seat, body) =>
      isReady(seat, body, /listening on IPv4.*ready to accept (read-only )?connections/s),
  });
  return running;
}

/** The image runs initdb if its data folder is empty. See https://hub.docker.com/_/postgres. */
function postgresImageSettings(seat: Seat): Record<string, string> {
  return {
    PGDATA: dataOf(seat),
    POSTGRES_HOST_AUTH_METHOD: "trust",
    POSTGRES_INITDB_ARGS: "--encoding=UTF8 --no-locale --no-sync",
  };
}

export const MYSQL_SERVERS = ["mariadb", "mariadb-11.8", "mysql-8.4", "mysql-9"] as const;
export type MysqlServerName = (typeof MYSQL_SERVERS)[number];

export function isMariadb(server: MysqlServerName): boolean {
  return server.startsWith("mariadb");
}

/** With InnoDB, a database "test", and a user "test" who may do everything. */
export async function startMysql(
  server: MysqlServerName,
  options: StartOptions = {},
): Promise<RunningServer> {
  const { running } = await startKind({
    server,
    port: options.port,
    keepsData: true,
    portTaken: /address already in use|Can't start server: Bind/i,
    url: ({ port }) => `mysql://test@127.0.0.1:${port}/test`,
    args: (seat) => [
      ...(isMariadb(server) ? mariadbArgs(seat.found, seat.dir) : mysqlArgs(seat.dir)),
      "--bind-address=127.0.0.1",
      `--port=${seat.port}`,
      `--socket=${join(seat.dir, "socket")}`,
      "--skip-name-resolve",
      `--init-file=${join(seat.dir, "users.sql")}`,
      ...(options.args ?? []),
    ],
    env: () => options.env ?? {},
    async wipe(seat) {
      await rm(dataOf(seat), { recursive: true, force: true });
      const tables = isMariadb(server) ? await mariadbTables(seat.found) : await mysqlTables(seat.found);
      await cp(tables, dataOf(seat), { recursive: true });
      const user = "CREATE USER IF NOT EXISTS test@'%';\nGRANT ALL ON *.* TO test@'%' WITH GRANT OPTION;\n";
      await writeFile(join(seat.dir, "users.sql"), `CREATE DATABASE IF NOT EXISTS test;\n${user}`);
    },
    answers: (seat, body) => isReady(seat, body, /ready for connections/),
  });
  return running;
}

function mysqlArgs(dir: string): string[] {
  return [
    "--no-defaults",
    `--datadir=${join(dir, "data")}`,
    `--pid-file=${join(dir, "pid")}`,
    `--tmpdir=${dir}`,
    "--loose-mysqlx=OFF",
    "--innodb-buffer-pool-size=64M",
    "--innodb-redo-log-capacity=8M",
    ...(process.getuid?.() === 0 ? ["--user=root"] : []),
  ];
}

async function mysqlTables(found: ResolvedServer): Promise<string> {
  const made = join(TEMPLATES, `mysql-${found.version}`);
  if (existsSync(made)) return made;

  await withScratch(TEMPLATES, async (dir) => {
    const args = [
      ...mysqlArgs(dir),
      "--initialize-insecure",
      "--innodb-flush-method=nosync",
      "--skip-log-bin",
    ];
    const initializing = await startBody({ server: found, args, env: {}, dir });
    const detail = (): string => initializing.output();
    try {
      const goal = { what: "MySQL has initialized its data folder", timeoutMs: MYSQL_INIT_MS, detail };
      await waitUntil(goal, async () => !(await initializing.running()));
    } finally {
      await initializing.kill();
    }
    if (detail().includes("[ERROR]"))
      throw new Error(`MySQL could not initialize its data folder:\n${detail()}`);

    // Without this file, each copy generates a server_uuid of its own.
    await rm(join(dir, "data", "auto.cnf"));
    await placeFolder(join(dir, "data"), made);
  });
  return made;
}

/** MariaDB 11 has replaced "mysql" in the names of its files. */
function filePrefixOf({ name }: ResolvedServer): string {
  return name === "mariadb" ? "mysql" : "mariadb";
}

function mariadbArgs(found: ResolvedServer, dir: string): string[] {
  const top = dirname(dirname(found.command));
  const share = join(top, "share", filePrefixOf(found));
  return [
    "--no-defaults",
    `--basedir=${top}`,
    `--datadir=${join(dir, "data")}`,
    `--lc-messages-dir=${share}`,
    `--character-sets-dir=${join(share, "charsets")}`,
    `--pid-file=${join(dir, "pid")}`,
    // In a shared one every start removes the tables of the others.
    `--tmpdir=${dir}`,
    "--innodb-buffer-pool-size=64M",
    "--innodb-log-file-size=16M",
    // It only runs as root when asked to explicitly.
    ...(process.getuid?.() === 0 ? ["--user=root"] : []),
  ];
}

async function mariadbTables(found: ResolvedServer): Promise<string> {
  const made = join(TEMPLATES, `mariadb-${found.version}-with-sys`);
  if (existsSync(made)) return made;
  const share = join(dirname(dirname(found.command)), "share", filePrefixOf(found));
  const files = ["system_tables", "performance_tables", "system_tables_data", "sys_schema"].map(
    (name) => `${filePrefixOf(found)}_${name}.sql`,
  );
  const sql = files.map((file) => readFileSync(join(share, file), "utf8")).join("\n");
  await withScratch(TEMPLATES, async (dir) => {
    mkdirSync(join(dir, "data"));
    const env = { ...process.env, ...found.env };
    const bootstrap = run(found.command, [...mariadbArgs(found, dir), "--bootstrap"], {
      ...INIT,
      cwd: dir,
      env,
    });
    bootstrap.child.stdin?.end(`CREATE DATABASE mysql;\nUSE mysql;\nSET @auth_root_socket=NULL;\n${sql}`);
    await bootstrap;
    await placeFolder(join(dir, "data"), made);
  });
  return made;
}

/** A checkout may lie in a folder that is closed to the user who is to run the server. */
async function reachable({ name, version, command }: ResolvedServer): Promise<string> {
  const top = join(serversFolder, name);
  if (UNPRIVILEGED === undefined || !existsSync(top)) return command;
  // The compiled harness reaches the cache through a symbolic link, but the script that found `command` may
  // not.
  const inside = relative(realpathSync(top), realpathSync(command));
  if (inside.startsWith("..")) return command;

  try {
    await run(command, ["--version"], { uid: UNPRIVILEGED, gid: UNPRIVILEGED, cwd: "/", ...INIT });
    return command;
  } catch {
    // Not beside the data, whose file system may not run programs.
    const copy = join(TEMPLATES, `program-${name}-${version}`);
    if (!existsSync(copy)) {
      await withScratch(TEMPLATES, async (dir) => {
        cpSync(top, join(dir, "program"), { recursive: true, verbatimSymlinks: true });
        await placeFolder(join(dir, "program"), copy);
      });
    }
    return join(copy, inside);
  }
}

/** Whether it has said so since its last start. No question to it would fit all settings of the tests. */
async function isReady({ port }: Seat, body: Body, ready: RegExp): Promise<boolean> {
  if (!ready.test(body.output())) return false;
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", () => resolve(false));
  });
}
