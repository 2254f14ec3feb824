/** Decides who may use the dashboard, and keeps other web pages from reading it with that user's cookies. */
import { createHash } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { processSystem } from "../../core/locker/time/system.js";
import { orTimeout } from "../../core/locker/time/interruption.js";
import { RequestError } from "./http.js";
import { SCRIPT } from "./script.js";
import { STYLE } from "./style.js";

const AUTHORIZE_TIMEOUT_MS = 5_000;

/**
 * Sent with every response. Even if markup were injected, it could neither run a script nor load anything.
 * @internal
 */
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

/**
 * Rejects with a `RequestError` unless the application's `authorize` returns true in time. Calls
 * `onFailure` if `authorize` itself is at fault. @internal
 */
export async function checkAuthorized(
  authorize: () => Promise<unknown>,
  onFailure: (problem: string, error: unknown) => void,
): Promise<void> {
  const failure = (problem: string, error?: unknown): RequestError => {
    onFailure(problem, error);
    // Anyone may read this response, so it must not quote the error.
    return new RequestError(403, `access denied: ${problem}`);
  };

  const settled = Promise.allSettled([authorize()]);
  const [result] = (await orTimeout(processSystem, AUTHORIZE_TIMEOUT_MS, settled)) ?? [];
  if (result === undefined) throw failure("authorize() took too long");
  if (result.status === "rejected") throw failure("authorize() threw an error", result.reason);
  if (!result.value) throw new RequestError(403, "access denied");

  // A merely truthy value could be the string "false", or the session of a user who hasn't logged in.
  if (result.value !== true) throw failure("authorize() must return true or false");
}

/**
 * Throws a `RequestError` if another web page may have sent the request. Like Go's
 * `http.CrossOriginProtection`, this relies on headers that a page can't forge, so the instances of an
 * application need no shared secret. @internal
 */
export function checkSender(request: IncomingMessage): void {
  const { method, headers } = request;
  // Following a link to the dashboard is fine, as from an alert or a login page.
  if (method === "GET" && headers["sec-fetch-dest"] === "document") return;

  if (isFromOtherPage(request)) throw new RequestError(403, "requests from other web pages are not allowed");
}

function isFromOtherPage({ headers, socket }: IncomingMessage): boolean {
  // The browser's own verdict holds even if a proxy has rewritten Host. "same-site" is not enough: that may
  // be a sibling subdomain, whose requests carry even SameSite=Strict cookies.
  const { "sec-fetch-site": site = "none", origin } = headers;
  if (site !== "none") return site !== "same-origin";
  if (origin === undefined) return false;

  // Browsers only send Sec-Fetch-Site over HTTPS and to localhost.
  const isHttps = "encrypted" in socket || firstOf(headers["x-forwarded-proto"]) === "https";
  const isOriginOf = (host: string | undefined): boolean =>
    host !== undefined && (origin === `https://${host}` || (!isHttps && origin === `http://${host}`));
  return ![headers.host, firstOf(headers["x-forwarded-host"])].some(isOriginOf);
}

/** Each proxy appends to the header, so the first value describes the browser's request. */
function firstOf(header: string | string[] | undefined): string | undefined {
  return header?.toString().split(",")[0]?.trim();
}

/** @internal */
export function sha256(text: string): Buffer {
  return createHash("sha256").update(text).digest();
}
