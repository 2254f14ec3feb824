/**
 * Decides who may use the dashboard. It listens on the loopback address, which leaves two kinds of attacker: other users
 * of this host, and web pages that are open in the operator's browser.
 */
import { createHash, randomBytes, timingSafeEqual } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { LOCAL_NAME, RequestError } from "../cli/serve/local-request.js";
import { SCRIPT } from "./script.js";
import { STYLE } from "./style.js";

/** The token travels in the URL. A cookie would also be sent to every other port of this host. */
export function newToken(): string {
  return randomBytes(24).toString("base64url");
}

/** Sent with every response. Even if markup were injected, it could neither run a script nor load anything. */
export const SECURITY_HEADERS: Readonly<Record<string, string>> = {
  "content-security-policy": [
    "default-src 'none'",
    `script-src 'sha256-${sha256(SCRIPT).toString("base64")}'`,
    `style-src 'sha256-${sha256(STYLE).toString("base64")}'`,
    "img-src data:",
    "connect-src 'self'",
    "form-action 'self'",
    "base-uri 'none'",
    "frame-ancestors 'none'",
  ].join("; "),
  "x-frame-options": "DENY",
  "x-content-type-options": "nosniff",
  "cross-origin-resource-policy": "same-origin",
  "cross-origin-opener-policy": "same-origin",
  // With "no-referrer", browsers would send our own forms with "Origin: null".
  "referrer-policy": "same-origin",
  "cache-control": "no-store",
};

/** Throws a `RequestError` unless the request has the token, and comes from our own page or from no page at all. */
export function checkAccess(
  { method, headers }: IncomingMessage,
  query: URLSearchParams,
  token: string,
): void {
  // With DNS rebinding, a web page reaches this host under its own name, which shows in the Host header. Any port is
  // allowed, because an SSH tunnel may use another one.
  if (!LOCAL_NAME.test(headers.host ?? "")) {
    throw new RequestError(403, "this Host value is not allowed; use the address 127.0.0.1");
  }

  // Following a link to the dashboard is fine, as from a terminal that runs in the browser.
  const isLink = method === "GET" && headers["sec-fetch-dest"] === "document";
  const isFromOtherSite = ["cross-site", "same-site"].includes(String(headers["sec-fetch-site"]));
  const isOtherOrigin = headers.origin !== undefined && headers.origin !== `http://${headers.host}`;
  if (isOtherOrigin || (isFromOtherSite && !isLink)) {
    throw new RequestError(403, "requests from other web pages are not allowed");
  }

  if (!timingSafeEqual(sha256(query.get("token") ?? ""), sha256(token))) {
    throw new RequestError(
      403,
      "the token is missing or out of date; open the URL that quorum-lock dashboard printed",
    );
  }
}

function sha256(text: string): Buffer {
  return createHash("sha256").update(text).digest();
}
