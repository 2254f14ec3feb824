/**
 * A real network between an application and its servers: two Linux network namespaces, with name servers,
 * latency and packet loss. The kernel retransmits and the resolver times out as they do in production.
 *
 * The servers themselves stay on this machine's loopback interface. The test accepts their connections in the
 * far namespace, and passes them on. Nothing outlives the test, because the namespaces belong to its child
 * processes.
 */
import { execFileSync, spawn, spawnSync, type ChildProcess } from "node:child_process";
import type { Socket as UdpSocket } from "node:dgram";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createServer as createTlsServer, type TlsOptions } from "node:tls";
import { fileURLToPath } from "node:url";
import type { Kit } from "../../../support/kit.js";
import { addToSummary } from "../../../support/summary.js";

const APPLICATION = "10.77.0.2";
export const NAME_SERVERS = ["10.77.0.53", "10.77.0.54"] as const;
export const SERVER = "10.77.0.10";

export interface Lab {
  /** Maps a name to its address. The name servers ignore queries for a name that is "silent". */
  readonly names: Map<string, string>;
  /** All packets from and to the `unreachable` addresses are dropped. */
  set(network: { readonly roundTripMs?: number; readonly unreachable?: readonly string[] }): Promise<void>;
  /**
   * Makes a port of this machine reachable at {@link SERVER}, behind a TLS proxy if there are `tls` settings.
   */
  publish(port: number, tls?: TlsOptions): Promise<void>;
  startApplication(urls: readonly string[]): Promise<Application>;
  /** Runs Node on the application's host. */
  node(args: readonly string[], env?: Readonly<Record<string, string>>): ChildProcess;
}

/** See `application.mjs`. It takes one call at a time. */
export interface Application {
  /** Resolves to the result, or to the error's message. */
  call(name: "lock" | "state" | "lookup" | "close", ...args: readonly unknown[]): Promise<string>;
  readonly exited: Promise<unknown>;
}

const beside = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

/** Prints a line if the lab can't run here. */
export function canBuildLab(): boolean {
  const probe = "ip link && nsenter --version && python3 --version && test -w /dev/net/tun";
  const isPossible = spawnSync("unshare", ["--net", "--mount", "sh", "-c", probe]).status === 0;
  if (!isPossible)
    addToSummary("skipped", "the network lab needs Linux, root, /dev/net/tun, iproute2 and python3");
  return isPossible;
}

export async function buildLab(after: Kit["after"]): Promise<Lab> {
  const start = (command: string, args: readonly string[], env = {}): ChildProcess => {
    const child = spawn(command, args, {
      stdio: ["pipe", "pipe", "pipe", "ipc"],
      env: { ...process.env, ...env },
    });
    after(() => child.kill("SIGKILL"));
    return child;
  };
  const startHost = async (): Promise<ChildProcess> => {
    const host = start("unshare", ["--net", "--mount", process.execPath, beside("host.mjs")]);
    await once(host, "message");
    return host;
  };

  const [near, far] = await Promise.all([startHost(), startHost()]);
  const wire = start("python3", [beside("wire.py"), String(near.pid), String(far.pid)]);
  const acknowledged = (): Promise<unknown> => once(wire.stdout as Socket, "data");
  await acknowledged();
  configure(near, [APPLICATION]);
  configure(far, [SERVER, ...NAME_SERVERS]);
  useNameServers(near, after);

  const names = new Map<string, string>();
  for (const address of NAME_SERVERS) {
    const socket = await openOn<UdpSocket>(far, { protocol: "udp", address, port: 53 }, after);
    socket.on("message", (query, from) => {
      const response = answer(query, names);
      if (response !== undefined) socket.send(response, from.port, from.address);
    });
  }

  const node: Lab["node"] = (args, env) =>
    start("nsenter", [...entering(near), process.execPath, ...args], env);
  return {
    names,
    node,
    async set({ roundTripMs = 0, unreachable = [] }) {
      wire.stdin?.write(`${JSON.stringify({ roundTripMs, unreachable })}\n`);
      await acknowledged();
    },
    async publish(port, tls) {
      const listener = await openOn<Server>(far, { protocol: "tcp", address: SERVER, port }, after);
      const passOn = (socket: Socket): void => relay(socket, port, after);
      const proxy = tls && createTlsServer(tls, passOn).on("tlsClientError", () => undefined);
      listener.on("connection", (socket) =>
        proxy === undefined ? passOn(socket) : proxy.emit("connection", socket),
      );
    },
    async startApplication(urls) {
      const child = node([beside("application.mjs"), ...urls]);
      child.stderr?.pipe(process.stderr);
      const exited = once(child, "exit");
      const reply = async (): Promise<string> => {
        const [message] = await Promise.race([
          once(child, "message"),
          exited.then(() => ["the process has exited"]),
        ]);
        return String(message);
      };
      await reply();
      return { exited, call: (...call) => (child.send(call), reply()) };
    },
  };
}

function entering({ pid }: ChildProcess): readonly string[] {
  return ["--target", String(pid), "--net", "--mount", `--wd=${process.cwd()}`];
}

function configure(host: ChildProcess, addresses: readonly string[]): void {
  const steps = [
    ...addresses.map((address) => `address add ${address}/24 dev wire`),
    "link set wire up",
    "link set lo up",
  ];
  execFileSync("nsenter", [...entering(host), "ip", "-batch", "-"], { input: steps.join("\n") });
}

function useNameServers(host: ChildProcess, after: Kit["after"]): void {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-lab-"));
  after(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "resolv.conf");
  writeFileSync(file, NAME_SERVERS.map((address) => `nameserver ${address}\n`).join(""));
  execFileSync("nsenter", [...entering(host), "mount", "--bind", file, "/etc/resolv.conf"]);
}

/** A socket stays in the namespace in which it was opened, whichever process has it. */
async function openOn<S extends Server | UdpSocket>(
  host: ChildProcess,
  where: object,
  after: Kit["after"],
): Promise<S> {
  host.send(where);
  const [, socket] = (await once(host, "message")) as [unknown, S];
  after(() => void socket.close());
  return socket;
}

function relay(socket: Socket, port: number, after: Kit["after"]): void {
  const onward = connect({ port, host: "127.0.0.1" });
  const close = (): void => void (socket.destroy(), onward.destroy());
  for (const end of [socket, onward]) end.setNoDelay(true).on("error", close).on("close", close);
  socket.pipe(onward).pipe(socket);
  after(close);
}

const DNS_HEADER_BYTES = 12;
const TYPE_A = 1;

/** The response to a query with one question; see RFC 1035, section 4.1. */
function answer(query: Buffer, names: Lab["names"]): Buffer | undefined {
  const labels: string[] = [];
  let at = DNS_HEADER_BYTES;
  for (let length = query.readUInt8(at); length > 0; at += length + 1, length = query.readUInt8(at)) {
    labels.push(query.toString("latin1", at + 1, at + 1 + length));
  }
  const address = names.get(labels.join(".").toLowerCase());
  if (address === "silent") return undefined;

  const found = address !== undefined && query.readUInt16BE(at + 1) === TYPE_A ? [address] : [];
  const flags = [0x85, address === undefined ? 0x83 : 0x80];
  const header = [...query.subarray(0, 2), ...flags, 0, 1, 0, found.length, 0, 0, 0, 0];
  const records = found.flatMap((each) => [
    0xc0,
    12,
    0,
    TYPE_A,
    0,
    1,
    0,
    0,
    0,
    1,
    0,
    4,
    ...each.split(".").map(Number),
  ]);
  return Buffer.from([...header, ...query.subarray(DNS_HEADER_BYTES, at + 5), ...records]);
}
