// Loopback ports for servers that are killed and started again on the same port.
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { createServer } from "node:net";

export class PortTaken extends Error {
  override name = "PortTaken";
}

const FIRST_PORT = 12_000;
const PORTS = 10_000;
const RESERVED_MS = 120_000;

/**
 * A port that was free a moment ago. For the next two minutes no other test is given it, so a server has time
 * to start or to restart. Another program may still take it.
 *
 * It lies below the range the kernel gives to outgoing connections (32768 and up on Linux). In that range two
 * things go wrong while a server is down: a client's own connection may occupy the port, and a client that
 * keeps dialling the dead port is sooner or later given that very port as its own and connects to itself.
 */
export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < 100; attempt += 1) {
    const port = FIRST_PORT + randomInt(PORTS);
    if ((await reserve(port)) && (await canListen(port))) return port;
  }
  throw new Error(`no free port among 100 tried between ${FIRST_PORT} and ${FIRST_PORT + PORTS}`);
}

/**
 * Binds a UDP twin of the port, which works across processes and leaves nothing behind. Consul uses UDP on
 * the port itself, and a Redis Cluster uses TCP on the twin.
 */
function reserve(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const twin = createSocket({ type: "udp4", signal: AbortSignal.timeout(RESERVED_MS) }).unref();
    twin.once("error", () => resolve(false));
    twin.bind(port + PORTS, "127.0.0.1", () => resolve(true));
  });
}

function canListen(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}
