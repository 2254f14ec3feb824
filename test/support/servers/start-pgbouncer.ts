// A PgBouncer in front of a PostgreSQL of the tests, in transaction mode, as hosted databases offer it.
import {
  chmodSync,
  chownSync,
  closeSync,
  cpSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { resolveServer } from "../../../scripts/servers.mjs";
import { freePort } from "./free-port.js";
import { startGuarded } from "./guarded-process.mjs";
import { killTree } from "./process-tree.mjs";
import { waitUntil } from "./wait-until.js";

export interface RunningPooler {
  /** As the user `postgres`. */
  readonly url: string;
  stop(): Promise<void>;
}

/** Debian's number for the user "nobody": PgBouncer refuses to run as root. */
const NOBODY = 65_534;

/**
 * `poolSize`: connections to the server, which its clients share. `port`: of the PostgreSQL, or of what
 * stands before it.
 */
export async function startPgbouncer(port: number, { poolSize = 2 } = {}): Promise<RunningPooler> {
  const found = await resolveServer("pgbouncer");
  if ("missing" in found) throw new Error(found.missing);
  const isRoot = process.getuid?.() === 0;
  const dir = await mkdtemp(join(tmpdir(), "quorum-lock-server-"));
  // A checkout may lie in a folder that is closed to others.
  const home = dirname(dirname(found.command));
  const program = join(dir, "program");
  cpSync(home, program, { recursive: true });
  const here = (text: string): string => text.replace(home, program);
  const listening = await freePort();
  const settings = [
    "[databases]",
    `* = host=127.0.0.1 port=${port}`,
    "[pgbouncer]",
    "listen_addr = 127.0.0.1",
    `listen_port = ${listening}`,
    "unix_socket_dir =",
    "auth_type = trust",
    `auth_file = ${join(dir, "users.txt")}`,
    "pool_mode = transaction",
    `default_pool_size = ${poolSize}`,
    "server_login_retry = 0",
  ];
  writeFileSync(join(dir, "users.txt"), '"postgres" ""\n"app" ""\n');
  writeFileSync(join(dir, "pgbouncer.ini"), `${settings.join("\n")}\n`);
  chmodSync(dir, 0o755);
  if (isRoot) chownSync(dir, NOBODY, NOBODY);
  const output = openSync(join(dir, "log"), "a");
  const args = [...found.args.map(here), join(dir, "pgbouncer.ini")];
  const command = { command: here(found.command), args, env: found.env, uid: isRoot ? NOBODY : undefined };
  const running = startGuarded(command, { folder: dir, output });
  closeSync(output);
  const stop = async (): Promise<void> => {
    if (running.running()) await killTree(running.pid);
    await running.ended;
    rmSync(dir, { recursive: true, force: true });
  };
  try {
    await waitUntil({ what: "PgBouncer listens", timeoutMs: 20_000 }, () => accepts(listening));
  } catch (error) {
    const log = readFileSync(join(dir, "log"), "utf8");
    await stop();
    throw new Error(`PgBouncer did not start; it said:\n${log}`, { cause: error });
  }
  return { url: `postgres://postgres@127.0.0.1:${listening}/postgres`, stop };
}

function accepts(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", () => resolve(false));
  });
}
