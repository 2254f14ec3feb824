/**
 * What to do about a backend fault. An adapter passes its own advice; this file has the advice that all
 * share.
 */
import type { BackendErrorCode, BackendFault } from "./details.js";
import { formatWait } from "./format.js";

/** The guides that come with the package, as seen from the user's project. */
export const DOCS = "node_modules/quorum-lock/docs";

/** Goes into the message of a fault that leaves the request's outcome unknown. */
export const MAY_STILL_EXECUTE = "(the server may still execute the request)";

export const UPGRADE_CLIENT = "upgrade this client";

export const UNREACHABLE = "check that the server is running and reachable, and not overloaded";
export const SEPARATE_SERVERS = "point each backend to a separate server";
/** Ends with the folder that has a page for each kind of backend. */
export const GRANT_PERMISSIONS: string = `grant the user the required permissions: ${DOCS}/backends/`;

/** Suits both an address that leads to a replica, and a replica that is listed next to its primary. */
export const FOLLOW_PRIMARY =
  "a primary and its replicas count as one backend, so list only one address that always leads to the primary (a writer endpoint, a load balancer or a DNS name)";

/** Follows the advice to make a server durable, which is a setting of the whole server. */
export const SLOWS_WRITES = "which slows down your application's writes too";

/** `parameter` is `NAME=VALUE`. */
export function appendToUrl(parameter: string): string {
  return `append ?${parameter} to its URL (with & instead of ? if the URL already has parameters)`;
}

/** Takes what remains of the quarantine that ends last, so that several backends share one remedy. */
export function waitForQuarantine(longestMs: number): string {
  return `wait up to ${formatWait(longestMs)}; the quarantine ends automatically`;
}

/** How long that takes depends on `maxValidityMs`. */
export const ONE_AT_A_TIME = "one at a time, each once the previous one is ready again";

/** For a server that keeps its own time of day. */
export const RESTART_FOR_CLOCK: string = `it only reads the time of day when it starts, so restart it once its host's clock is right; restart different backends ${ONE_AT_A_TIME}`;

/** For a server that is running out of space. */
export const LOWER_RETENTION =
  "each released lock leaves a counter for tokenRetention (one hour by default), so lower that if you lock many different keys";

/**
 * For faults without more specific advice. The wording must suit one backend as well as several.
 */
export const GENERAL_REMEDIES: Readonly<Record<string, string | undefined>> = {
  BACKEND_NOT_CONNECTED: UNREACHABLE,
  BACKEND_DISCONNECTED: UNREACHABLE,
  BACKEND_TIMEOUT: UNREACHABLE,
  BACKEND_UNRESPONSIVE: UNREACHABLE,
  BACKEND_AUTH: "check the username and password",
  BACKEND_NO_PERMISSION: GRANT_PERMISSIONS,
  BACKEND_READONLY: FOLLOW_PRIMARY,
  BACKEND_BUSY: "if it persists, stop whatever is keeping the server busy, or raise its limits",
  BACKEND_OUT_OF_MEMORY: `free memory or disk space on the server; ${LOWER_RETENTION}`,
  BACKEND_WRONG_TYPE: "use a dedicated prefix or table for the locks",
  BACKEND_SAME_SERVER: SEPARATE_SERVERS,
};

/** Faults that persist until an operator acts. */
export const LASTING_FAULTS: ReadonlySet<BackendErrorCode> = new Set<BackendErrorCode>([
  "BACKEND_AUTH",
  "BACKEND_NO_PERMISSION",
  "BACKEND_UNSUPPORTED",
  "BACKEND_METADATA_MISMATCH",
]);

/**
 * True if a fault probably needs an operator. It is reported even if the backend was already failing for
 * another reason.
 */
export function needsOperator(code: BackendErrorCode): boolean {
  return LASTING_FAULTS.has(code) || code === "BACKEND_READONLY" || code === "BACKEND_OUT_OF_MEMORY";
}

/** True if the fault only says that we stopped waiting. The server may be down, or merely far away. */
export function isSilence({ code, cause }: BackendFault): boolean {
  // If the network or the server has said anything, that is the cause.
  if (cause !== undefined) return false;
  return code === "BACKEND_NOT_CONNECTED" || code === "BACKEND_TIMEOUT" || code === "BACKEND_UNRESPONSIVE";
}

/**
 * Every message that names `init` includes this or {@link DONT_INIT}. No client can tell new servers from
 * restarted ones, on which `init` could give a held lock a second holder. Servers that replace others are
 * new, but a job may have just run on the old ones.
 */
export const ONLY_IF_NEW =
  "only if you have just created these servers, and never after a restart or a change of servers";

/** The same condition, for an error that is more often read in an incident than on new servers. */
export const DONT_INIT =
  "Don't run quorum-lock init unless you have just created these servers, and never after a restart or a change of servers";

/** For a job with a minimum hold, on servers whose first lock came before `init`. */
export const ASSUME_NEW: string = `${DONT_INIT}. On a first installation, init --assume-new ends this wait`;

/** For a new client that finds only blank servers, while others are silent. */
export const START_MISSING: string = `start the missing backends, even if they are empty. If you can't, see ${DOCS}/operating/restarts.md`;

/** The price of turning eviction off. */
export const FULL_REJECTS_WRITES = "a full server then rejects writes, including your application's";

const MOVE_LOCKS =
  "move the locks to another server that isn't a cache (one more to run) or to your SQL database (slower locks)";
const DISABLE_EVICTIONS = `set maxmemory-policy to noeviction, or -M on memcached (${FULL_REJECTS_WRITES})`;

/**
 * For a server that evicts keys. That is usually the application's cache, so turning eviction off comes
 * second.
 */
export const STOP_EVICTIONS: string = `${MOVE_LOCKS}. If you can't, ${DISABLE_EVICTIONS}`;
/** The short form of {@link STOP_EVICTIONS}, for errors and warnings. */
export const LEAVE_CACHE =
  "move the locks to a server that isn't a cache, or run quorum-lock check for other choices";

export const COMPACTION_PRICE =
  "compaction deletes the old revisions of every application's keys, and a member serves no requests while it defragments";

/** etcd rejects writes until its space alarm is disarmed. */
export const ALARM_OFF: string = `compact and defragment it, and then run \`etcdctl alarm disarm\`. To keep it from filling up again, set --auto-compaction-retention (${COMPACTION_PRICE})`;

export const CHECK_SLOWNESS = "check whether the backends are slow, or this process was stalled";
export const CHECK_DNS = "check this host's name servers";
export const NO_TLS_THERE = "that port does not use TLS: correct the port, or disable TLS";
const MAY_NEED_TLS = "it may require TLS, or another service may be using that port";
export const CREATE_DATABASE = "create it, or correct the address";

/**
 * The messages of OpenSSL, Node, the drivers and the servers, which have no usable code. Never add one of our
 * own sentences: pass `remedy` where the error is created.
 */
const FOREIGN_MESSAGES: readonly (readonly [words: RegExp, remedy: string])[] = [
  [
    /self[- ]signed certificate|unable to (verify|get)[\w ]* certificate/i,
    "if your provider uses a private CA, set tls.ca to its PEM file, such as ?tls.ca=ca.pem in the URL; Heroku publishes no CA, so use tls.rejectUnauthorized=false",
  ],
  [/EAI_AGAIN/, CHECK_DNS],
  [/altnames/i, "if this is the right server, set tls.servername to the name in its certificate"],
  // gRPC passes its host as the TLS server name, and can't leave it out. Node 25 refuses an address.
  [/ServerName to an IP address/, "set tls.servername to a host name in the server's certificate"],
  [/certificate has expired/i, "renew the server's certificate"],
  [
    /does not support (ssl|secure) connection|wrong version number|packet length too long|record overflow/i,
    NO_TLS_THERE,
  ],
  [/before secure TLS connection/, `perhaps ${NO_TLS_THERE}`],
  [
    /no encryption|ssl off|insecure (transport|connection)|connection is insecure|(requires?|use) (ssl|tls)\b|(ssl|tls)[a-z ]* required|HTTPS server/i,
    "the server requires TLS: add tls=true to its URL",
  ],
  [
    /needs the server's RSA public key/,
    `${appendToUrl("tls=true")} or, on a network that you trust, ?allowPublicKeyRetrieval=true`,
  ],
  [/Last error: (Failed to connect|Protocol error)|Unknown RESP type|as reply type byte/, MAY_NEED_TLS],
  [
    /E(NET|HOST)UNREACH [0-9a-f]*:/,
    "if this host has no IPv6, use an IPv4 address, such as your provider's pooler",
  ],
  [/database space exceeded/, ALARM_OFF],
  [/row-level security policy "/, "drop that policy, or exempt the lock's user from it"],
  [/alert certificate required/i, "the server requires a client certificate: set tls.cert and tls.key"],
];

/**
 * A reason that an adapter has found for a failed connection. It passes its remedy on to the `BackendError`.
 */
export class AdvisedError extends Error {
  readonly remedy: string;

  constructor(message: string, remedy: string) {
    super(message);
    this.remedy = remedy;
  }
}

/** The advice for a fault whose `detail` quotes `cause`. */
export function remedyForCause(cause: unknown, detail: string): string | undefined {
  if (cause instanceof AdvisedError) return cause.remedy;
  return FOREIGN_MESSAGES.find(([words]) => words.test(detail))?.[1];
}
