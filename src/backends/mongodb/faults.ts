/** Converts the errors of the MongoDB driver and server to `BackendError`s. */
import { BackendError, messageOf, type BackendErrorCode } from "../../core/errors/errors.js";
import { lostConnectionFault, notConnectedFault } from "../../core/store/backend-errors.js";
import { fieldOf } from "../shared/field-of.js";

type Reply = readonly [code: BackendErrorCode, what: string];

const WRONG_PASSWORD: Reply = ["BACKEND_AUTH", "wrong username or password"];
const NO_PERMISSION: Reply = ["BACKEND_NO_PERMISSION", "permission denied by the user's roles"];
const NOT_PRIMARY: Reply = ["BACKEND_READONLY", "it is not the primary"];
const TOO_LATE: Reply = ["BACKEND_TIMEOUT", "the operation exceeded its time limit"];

/** Indexed by the server's error code. */
const REPLIES: ReadonlyMap<unknown, Reply> = new Map([
  [18, WRONG_PASSWORD],
  [13, NO_PERMISSION],
  [10_107, NOT_PRIMARY],
  [13_435, NOT_PRIMARY],
  [10_058, NOT_PRIMARY],
  [50, TOO_LATE],
  [262, TOO_LATE],
  [64, ["BACKEND_TIMEOUT", "too few members acknowledged the write (it may still take effect)"]],
]);
/** MongoDB Atlas uses this one code for all of its own errors, so they are matched by message. */
const ATLAS_ERROR = 8_000;
const ATLAS_REPLIES: readonly (readonly [message: RegExp, reply: Reply])[] = [
  [/not allowed|not authorized/i, NO_PERMISSION],
  [/\bauth/i, WRONG_PASSWORD],
  [/quota|already using \d+ collections/i, ["BACKEND_OUT_OF_MEMORY", "its quota is exceeded"]],
];
const DUPLICATE = 11_000;

/** Driver errors that prove that the request was never sent. */
const NOT_SENT: ReadonlySet<string> = new Set([
  "MongoServerSelectionError",
  "MongoTopologyClosedError",
  "MongoNotConnectedError",
  "MongoClientClosedError",
  "MongoWaitQueueTimeoutError",
  "MongoPoolClosedError",
  "MongoPoolClearedError",
]);

export function isDuplicate(error: unknown): boolean {
  return fieldOf(error, "code") === DUPLICATE;
}

export function faultOf(backend: string, error: unknown): BackendError {
  if (error instanceof BackendError) return error;
  const fault = (code: BackendErrorCode, detail: string): BackendError =>
    new BackendError(code, { backend, detail }, error);

  const name = String(fieldOf(error, "name"));
  const reply = replyIn(error);
  if (reply !== undefined) return refused(backend, reply, error);
  if (NOT_SENT.has(name) || neverConnected(error)) return notConnected(backend, error);
  // The driver passes on Node's own error when a write to a socket fails.
  const isOfNode = !name.startsWith("Mongo") && typeof fieldOf(error, "code") === "string";
  if (name.startsWith("MongoNetwork") || isOfNode) return lostConnectionFault(backend, error);
  return fault("BACKEND_REFUSED", `request failed: ${messageOf(error)}`);
}

export function notConnected(backend: string, reason: unknown): BackendError {
  const reply = replyIn(reason);
  return reply === undefined ? notConnectedFault(backend, reason) : refused(backend, reply, reason);
}

function refused(backend: string, [code, what]: Reply, error: unknown): BackendError {
  // The server quotes a denied command in full, which would bury the advice that follows.
  const message = messageOf(error).replace(/(?<=to execute command )\{ (\w+):.*/s, "$1");
  return new BackendError(code, { backend, detail: `${what} (${message})` }, error);
}

function replyIn(error: unknown): Reply | undefined {
  return causes(error)
    .map(replyOf)
    .find((reply) => reply !== undefined);
}

function replyOf(error: unknown): Reply | undefined {
  const code = fieldOf(error, "code");
  if (code !== ATLAS_ERROR) return REPLIES.get(code);
  return ATLAS_REPLIES.find(([message]) => message.test(messageOf(error)))?.[1];
}

function neverConnected(error: unknown): boolean {
  return causes(error).some((each) => {
    const code = fieldOf(each, "code");
    const labels = fieldOf(each, "errorLabels");
    return (
      (typeof code === "string" &&
        /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH)$/.test(code)) ||
      (Array.isArray(labels) && labels.includes("HandshakeError"))
    );
  });
}

function causes(error: unknown): readonly unknown[] {
  const all: unknown[] = [];
  for (let each = error; each !== undefined && each !== null && all.length < 8;) {
    all.push(each);
    each = fieldOf(each, "cause");
  }
  return all;
}
