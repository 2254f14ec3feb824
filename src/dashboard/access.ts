/** Decides who may use the dashboard, and keeps other web pages from acting with that user's cookies. */
import { createHash } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { processSystem } from "../locker/time/system.js";
import { orTimeout } from "../locker/time/interruption.js";
import { printable } from "../summary/text.js";
import { RequestError } from "./http.js";
import { SCRIPT } from "./script.js";
import { STYLE } from "./style.js";

/** Someone who may see the dashboard. */
export interface DashboardUser {
  /** Recorded with the runs and pauses that this user asks for. A long name is shortened. */
  readonly name: string;
  /** Whether the user may run, pause and resume jobs. */
  readonly canChange: boolean;
}

const AUTHORIZE_TIMEOUT_MS = 5_000;

/** Sent with every response. Even if markup were injected, it could neither run a script nor load anything. @internal */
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
 * Rejects with a `RequestError` unless the application's `authorize` returns a well-formed user in time. Calls
 * `onFailure` if `authorize` itself is at fault. @internal
 */
export async function authorizedUser(
  authorize: () => Promise<unknown>,
  onFailure: (problem: string, error: unknown) => void,
): Promise<DashboardUser> {
  const failure = (problem: string, error?: unknown): RequestError => {
    onFailure(problem, error);
    // Anyone may read this response, so it must not quote the error.
    return new RequestError(403, `access denied: ${problem}`);
  };

  const settled = Promise.allSettled([authorize().then(fieldsOf)]);
  const [result] = (await orTimeout(processSystem, AUTHORIZE_TIMEOUT_MS, settled)) ?? [];
  if (result === undefined) throw failure("authorize() took too long");
  if (result.status === "rejected") throw failure("authorize() threw an error", result.reason);
  if (result.value === undefined) throw new RequestError(403, "access denied");

  // A merely truthy `canChange` could be the string "false", or a promise that wasn't awaited.
  const { name, canChange } = result.value;
  if (typeof name !== "string" || name.trim() === "" || typeof canChange !== "boolean") {
    throw failure("authorize() must return { name: string, canChange: boolean }");
  }
  return { name: printable(name), canChange };
}

/** The fields may be getters, which can throw too. */
function fieldsOf(user: unknown): Record<keyof DashboardUser, unknown> | undefined {
  if (!user) return undefined;
  const { name, canChange } = user as DashboardUser;
  return { name, canChange };
}

/**
 * Throws a `RequestError` if another web page may have sent the request. Like Go's `http.CrossOriginProtection`, this
 * relies on headers that a page can't forge, so the instances of an application need no shared secret.
 * @internal
 */
export function checkSender(request: IncomingMessage): void {
  const { method, headers } = request;
  // Following a link to the dashboard is fine, as from an alert or a login page.
  if (method === "GET" && headers["sec-fetch-dest"] === "document") return;

  const sender = senderOf(request);
  if (sender === "other-page") throw new RequestError(403, "requests from other web pages are not allowed");
  // Behind a proxy that drops both headers, a hostile form would look just like ours.
  if (sender === "unknown" && method === "POST") {
    throw new RequestError(403, "a change needs the browser's Sec-Fetch-Site or Origin header");
  }
}

function senderOf({ headers, socket }: IncomingMessage): "own-page" | "other-page" | "unknown" {
  // The browser's own verdict holds even if a proxy has rewritten Host. "same-site" is not enough: that may be a
  // sibling subdomain, whose requests carry even SameSite=Strict cookies.
  const { "sec-fetch-site": site = "none", origin } = headers;
  if (site !== "none") return site === "same-origin" ? "own-page" : "other-page";
  if (origin === undefined) return "unknown";

  // Browsers only send Sec-Fetch-Site over HTTPS and to localhost.
  const isHttps = "encrypted" in socket || firstOf(headers["x-forwarded-proto"]) === "https";
  const isOriginOf = (host: string | undefined): boolean =>
    host !== undefined && (origin === `https://${host}` || (!isHttps && origin === `http://${host}`));
  return [headers.host, firstOf(headers["x-forwarded-host"])].some(isOriginOf) ? "own-page" : "other-page";
}

/** Each proxy appends to the header, so the first value describes the browser's request. */
function firstOf(header: string | string[] | undefined): string | undefined {
  return header?.toString().split(",")[0]?.trim();
}

/** @internal */
export function sha256(text: string): Buffer {
  return createHash("sha256").update(text).digest();
}
