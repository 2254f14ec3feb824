/**
 * The HTTP server of `quorum-lock serve`. A lock is tied to the connection that asked for it: the kernel closes the
 * connection of a client that dies, and that frees its lock. Only processes on this host get locks, since a
 * connection to another host may stay open for hours after its client is gone.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Locker } from "../../api/locker.js";
import { QuorumLockError } from "../../errors/errors.js";
import { createHealthCheck } from "./health-check.js";
import { createJobMetricsExporter } from "./job-metrics.js";
import { RequestError } from "../../dashboard/http.js";
import { LOCAL_NAME } from "./local-request.js";
import { readLockRequest, type LockRequestDefaults } from "./lock-request.js";
import { send, serveLock } from "./serve-lock.js";
import { printError } from "../output/terminal.js";

/** A connection that hasn't sent its headers is closed after this time. */
const HEADERS_TIMEOUT_MS = 5_000;

export function createLockServer(locker: Locker, defaults: LockRequestDefaults = {}): Server {
  const page = createJobMetricsExporter(locker);
  const hasQuorum = createHealthCheck(locker);
  // The body of a lock request stays open for as long as the job runs, so there is no request timeout.
  const timeouts = { headersTimeout: HEADERS_TIMEOUT_MS, requestTimeout: 0 };
  const server = createServer({ ...timeouts, connectionsCheckingInterval: 1_000 }, (request, response) => {
    // Taken first, because the client measures `untilMs` from the moment it sent the request.
    const askedAt = performance.now();
    // Otherwise Node keeps the connection for five more seconds.
    response.setHeader("connection", "close");
    const answer = async (): Promise<void> => {
      const [path = "", query] = (request.url ?? "").split(/\?(.*)/s);
      checkSender(request, path, server);
      // Some probes, such as wget --spider, send HEAD.
      const what = `${request.method === "HEAD" ? "GET" : request.method} ${path}`;
      if (what === "POST /lock") {
        const wanted = readLockRequest(new URLSearchParams(query), defaults);
        await serveLock(locker, wanted, { request, response, askedAt });
      } else if (what === "GET /health") {
        const isHealthy = await hasQuorum();
        send(response, isHealthy ? 200 : 503, { hasQuorum: isHealthy, ...locker.status() });
      } else if (what === "GET /metrics") {
        const text = await page.text();
        response.writeHead(200, { "content-type": page.contentType }).end(text);
      } else throw new RequestError(404, "use POST /lock?key=KEY, GET /health or GET /metrics");
    };
    answer().catch((error: unknown) => fail(response, error));
  });

  // A pipelined request would wait until the first request's lock is released. Enough of them would make Node stop
  // reading the socket, and so miss the client's disconnect.
  server.maxRequestsPerSocket = 1;
  server.on("dropRequest", (_request, socket) => socket.destroy());
  server.on("clientError", (_error, socket) => {
    if (!socket.writable || (socket as Socket).bytesWritten > 0) socket.destroy();
    else socket.end(`HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\n${NO_REQUEST}`);
  });
  return server;
}

const NO_REQUEST =
  '{"message":"incomplete or invalid HTTP/1.1 request; percent-encode the URL (write caf%C3%A9 for café), and keep it under 16 kB"}\n';

const LOOPBACK = /^(::ffff:)?127\.|^::1$/;

/** Rejects other hosts, and web pages that are open in a browser on this host. */
function checkSender({ headers, socket }: IncomingMessage, path: string, server: Server): void {
  if (headers.origin !== undefined) throw new RequestError(403, "requests from web pages are not allowed");
  // Check both ends, because a service mesh proxy forwards remote requests from a loopback address.
  const isLocal = [socket.remoteAddress, socket.localAddress].every((end) => LOOPBACK.test(end ?? ""));
  // With DNS rebinding, a web page reaches this host under its own name, which shows in the Host header.
  if (isLocal && !LOCAL_NAME.test(headers.host ?? "")) {
    throw new RequestError(403, "this Host value is not allowed; use the address 127.0.0.1");
  }
  // The address of a Unix socket is its path.
  if (!isLocal && path === "/lock" && typeof server.address() !== "string") {
    throw new RequestError(
      403,
      "only processes on this host can acquire locks: run quorum-lock serve on each host",
    );
  }
  // A body of known length was written before the job ran, so it cannot be the job's outcome.
  if (Number(headers["content-length"] ?? 0) > 0) {
    throw new RequestError(
      400,
      "options belong in the URL; the body must be chunked, and may contain only the outcome",
    );
  }
}

const STATUS: Readonly<Record<string, number>> = { INVALID_OPTION: 400, INVALID_KEY: 400, LOCK_HELD: 409 };

function fail(response: ServerResponse, error: unknown): void {
  if (response.destroyed || response.writableEnded) return;
  if (error instanceof RequestError) send(response, error.status, { message: error.message });
  else if (error instanceof QuorumLockError) send(response, STATUS[error.code] ?? 503, error.toJSON());
  else {
    printError(`a request failed; please report this text: ${String(error)}`);
    send(response, 500, { message: "internal error" });
  }
}
