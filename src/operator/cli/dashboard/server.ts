/**
 * The HTTP server of `quorum-lock dashboard`. It listens on the loopback address, which leaves two kinds of
 * attacker: other users of this host, and web pages that are open in the operator's browser.
 */
import { randomBytes, timingSafeEqual } from "node:crypto";
import { createServer, type IncomingMessage, type Server } from "node:http";
import type { Locker } from "../../../core/api/locker.js";
import { sha256 } from "../../dashboard/access.js";
import { createHandler } from "../../dashboard/handler.js";
import { queryOf, RequestError } from "../../dashboard/http.js";

export interface DashboardServer {
  readonly server: Server;
  /** It travels in the URL. A cookie would also be sent to every other port of this host. */
  readonly token: string;
}

const REQUEST_TIMEOUT_MS = 10_000;
/** The Host values that no web page can have as its own name, unless it is served from this host. */
const LOCAL_NAME = /^(localhost|127(\.\d+){3}|\[::1\])(:\d+)?$/i;

export function createDashboardServer(locker: Locker, caveat: string): DashboardServer {
  const token = randomBytes(24).toString("base64url");
  const handle = createHandler(locker, {
    checkAccess: async (request: IncomingMessage) => checkHostAndToken(request, token),
    token,
    caveat,
  });

  const server = createServer(
    { requestTimeout: REQUEST_TIMEOUT_MS },
    (request, response) => void handle(request, response),
  );
  return { server, token };
}

function checkHostAndToken(request: IncomingMessage, token: string): void {
  // With DNS rebinding, a web page reaches this host under its own name, which shows in the Host header. Any
  // port is allowed, because an SSH tunnel may use another one.
  if (!LOCAL_NAME.test(request.headers.host ?? "")) {
    throw new RequestError(403, "this Host value is not allowed; use the address 127.0.0.1");
  }
  if (!timingSafeEqual(sha256(queryOf(request).get("token") ?? ""), sha256(token))) {
    throw new RequestError(
      403,
      "the token is missing or out of date; open the URL that quorum-lock dashboard printed",
    );
  }
}
