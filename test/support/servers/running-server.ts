// Starts a server of any kind for a test, with unused ports, a temporary folder and faults. It cannot outlive
// the test.
import { randomBytes } from "node:crypto";
import { chownSync, existsSync, readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { resolveServer, type ResolvedServer, type ServerName } from "../../../scripts/servers.mjs";
import { newDataFolder } from "./data-folder.js";
import { freePort, PortTaken } from "./free-port.js";
import { logOf, startBody, type Body } from "./server-body.js";
import { GiveUp, waitUntil } from "./wait-until.js";

/** Whether a server starts again with its data or empty. */
export type Memory = "kept" | "lost";

export interface RunningServer {
  readonly server: ServerName;
  readonly version: string;
  readonly port: number;
  /** Such as `etcd://127.0.0.1:PORT`, with user and password where there are some. */
  readonly url: string;
  /** Of its first process; another one after {@link restart}. Undefined for a container. */
  readonly pid: number | undefined;
  readonly dir: string;
  /**
   * Whether all it has confirmed is there again after `restart("kept")`. Otherwise every restart loses its
   * data.
   */
  readonly keepsData: boolean;
  /** SIGSTOP to all its processes: connections stay, nothing is answered. Resolves when they have stopped. */
  freeze(): Promise<void>;
  thaw(): Promise<void>;
  /**
   * SIGKILL, frozen or not; resolves when all its processes are gone. The folder stays, for {@link restart}.
   */
  kill(): Promise<void>;
  /** Kills (if it runs) and starts again on the same port; resolves when it answers. */
  restart(memory: Memory): Promise<void>;
  /** Kills and removes the folder; may be called again and at any time. */
  stop(): Promise<void>;
  /** What the server has printed so far. */
  log(): string;
}

/** How one kind of server is started, emptied and asked. */
export interface Kind {
  readonly server: ServerName;
  /** A given port that is taken is an error; otherwise free ones are looked for. */
  readonly port?: number | undefined;
  /** Who runs it, if not this user. */
  readonly uid?: number | undefined;
  /** The program at a place where that user can read it. */
  readonly program?: (found: ResolvedServer) => Promise<string>;
  /** How many it listens on beside the one that clients use. */
  readonly furtherPorts?: number;
  readonly keepsData: boolean;
  /** What it prints when it cannot have a port. */
  readonly portTaken: RegExp;
  url(seat: Seat): string;
  args(seat: Seat): readonly string[];
  env(seat: Seat): Readonly<Record<string, string>>;
  /** Initializes a fresh data folder. */
  wipe(seat: Seat): Promise<void>;
  /** Whether this server is ready. Another one may have taken the port. An error counts as no. */
  answers(seat: Seat, body: Body): Promise<boolean>;
}

/** Everything that stays the same over the restarts of one server. */
export interface Seat {
  readonly found: ResolvedServer;
  readonly dir: string;
  readonly port: number;
  readonly furtherPorts: readonly number[];
  /** No other server has it: a name to be recognised by. */
  readonly token: string;
}

export function isInContainer({ found }: Seat): boolean {
  return found.origin === "docker";
}

/**
 * A container's own loopback interface can't be reached from outside. Its port is only published on the
 * host's.
 */
export function listenAddressOf(seat: Seat): string {
  return isInContainer(seat) ? "0.0.0.0" : "127.0.0.1";
}

export interface Started {
  readonly running: RunningServer;
  readonly seat: Seat;
  /** Resolves when the server answers; rejects after {@link readyTimeoutMs} or when it has ended. */
  ready(): Promise<void>;
}

/** How long a start may take on a busy machine; ZooKeeper and MySQL take the longest. */
const readyTimeoutMs = 30_000;
const startAttempts = 20;

/** Rejects, with the way to get it, when the server is not to be had; see `needs.ts` for skipping. */
export async function startKind(kind: Kind): Promise<Started> {
  const resolved = await resolveServer(kind.server);
  if ("missing" in resolved) throw new Error(resolved.missing);
  const dir = await newDataFolder();
  try {
    if (kind.uid !== undefined) chownSync(dir, kind.uid, kind.uid);
    const command = (await kind.program?.(resolved)) ?? resolved.command;
    const found = { ...resolved, command };
    const { seat, body } = await startSomewhere(kind, { found, dir });
    return running({ kind, seat, first: body });
  } catch (error) {
    await rm(dir, { recursive: true, force: true });
    throw error;
  }
}

async function startSomewhere(
  kind: Kind,
  where: Pick<Seat, "found" | "dir">,
): Promise<{ seat: Seat; body: Body }> {
  for (let attempt = 1; ; attempt += 1) {
    const port = kind.port ?? (await freePort());
    const furtherPorts = await Promise.all(Array.from({ length: kind.furtherPorts ?? 0 }, freePort));
    const seat = { ...where, port, furtherPorts, token: randomBytes(6).toString("hex") };
    // Rare, and no server reports it clearly.
    if (new Set([port, ...furtherPorts]).size <= furtherPorts.length) continue;
    await kind.wipe(seat);
    try {
      return { seat, body: await launch(kind, seat) };
    } catch (error) {
      if (!(error instanceof PortTaken) || kind.port !== undefined || attempt === startAttempts) throw error;
    }
  }
}

function running(what: { kind: Kind; seat: Seat; first: Body }): Started {
  const { kind, seat } = what;
  let body = what.first;
  let stopping: Promise<void> | undefined;
  const stopNow = async (): Promise<void> => {
    await body.kill();
    await rm(seat.dir, { recursive: true, force: true });
  };
  const server: RunningServer = {
    server: kind.server,
    version: seat.found.version,
    port: seat.port,
    url: kind.url(seat),
    get pid() {
      return body.pid;
    },
    dir: seat.dir,
    keepsData: kind.keepsData,
    freeze: () => body.freeze(),
    thaw: () => body.thaw(),
    kill: () => body.kill(),
    restart: async (memory) => {
      if (stopping !== undefined) throw new Error(`the server of port ${seat.port} was stopped permanently`);
      await body.kill();
      if (memory === "lost") await kind.wipe(seat);
      const next = await launchOnSamePort(kind, seat);
      body = next;
      // A test that failed meanwhile may have stopped the server that was not there yet.
      if (stopping !== undefined) await next.kill();
    },
    stop: () => (stopping ??= stopNow()),
    log: () => readLog(seat.dir),
  };
  return { running: server, seat, ready: () => untilReady({ kind, seat, body }) };
}

/** Another process may hold the port for a moment. */
async function launchOnSamePort(kind: Kind, seat: Seat): Promise<Body> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await launch(kind, seat);
    } catch (error) {
      if (!(error instanceof PortTaken) || attempt === startAttempts) throw error;
      await sleep(100);
    }
  }
}

async function launch(kind: Kind, seat: Seat): Promise<Body> {
  const body = await startBody({
    server: seat.found,
    port: seat.port,
    args: kind.args(seat),
    env: kind.env(seat),
    dir: seat.dir,
    uid: kind.uid,
  });
  try {
    await untilReady({ kind, seat, body });
    return body;
  } catch (error) {
    await body.kill();
    const said = body.output();
    if (kind.portTaken.test(said)) {
      throw new PortTaken(`port ${seat.port} is taken; the server said:\n${said}`, { cause: error });
    }
    throw error;
  }
}

function untilReady(what: { kind: Kind; seat: Seat; body: Body }): Promise<void> {
  const { kind, seat, body } = what;
  const goal = `${kind.server} on port ${seat.port} ready`;
  const detail = (): string => readLog(seat.dir);
  return waitUntil({ what: goal, timeoutMs: readyTimeoutMs, detail }, async () => {
    if (!(await body.running())) throw new GiveUp(`${goal}: the server has ended; it said:\n${detail()}`);
    return kind.answers(seat, body);
  });
}

function readLog(dir: string): string {
  return existsSync(logOf(dir)) ? readFileSync(logOf(dir), "utf8") : "";
}
