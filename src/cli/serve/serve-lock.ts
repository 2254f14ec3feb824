/**
 * One `POST /lock` of `quorum-lock serve`, from the request to the release.
 *
 * The response is a stream of JSON lines, each of which gives the lock's current expiry. The client leaves its
 * chunked request body open while it works, and then sends "succeeded" or "failed: MESSAGE". The response ends after
 * that outcome is recorded and the lock is released. A connection that closes earlier counts as an interrupted run.
 */
import { once as next } from "node:events";
import { readFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Locker } from "../../api/locker.js";
import { LeaseLostError, LockHeldError } from "../../errors/errors.js";
import type { NotRun } from "../../jobs/run/run-outcome.js";
import { JobInterruptedError } from "../../jobs/run/run-tracker.js";
import type { Lease } from "../../locker/lease.js";
import type { LockRequest } from "./lock-request.js";

export interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** When the request arrived, by `performance.now()`. */
  readonly askedAt: number;
}

type Outcome =
  | { readonly kind: "succeeded" }
  | { readonly kind: "failed"; readonly message: string }
  | { readonly kind: "interrupted" };

interface Client {
  /** Aborts when the client has reported an outcome or disconnected. */
  readonly done: AbortSignal;
  outcome(): Outcome;
  /** Ends the response, and with it the lock. */
  disconnect(message: string): void;
}

/** Carries the failure that a client has reported to the job's record. */
class ReportedFailure extends Error {}

/** The locker renews a lease after a third of its validity, and the client should learn of that soon. */
const LINES_PER_VALIDITY = 4;
/** The rest of a longer body is discarded. */
const MAX_OUTCOME_LENGTH = 4_000;

/** Clients treat 409 as "another host takes care of it", so it must never hide a run that may happen nowhere. */
const SKIP_STATUS: Readonly<Record<NotRun["reason"], 409 | 503>> = {
  "already-ran": 409,
  superseded: 409,
  paused: 409,
  "still-running": 409,
  "retry-pending": 409,
  "no-quorum": 503,
  unknown: 503,
  "clock-ahead": 503,
  "lock-lost": 503,
};

/** Resolves when the response has ended. Rejects with the locker's error if the lock is denied or lost. */
export async function serveLock(locker: Locker, wanted: LockRequest, exchange: Exchange): Promise<void> {
  const { key, permits, once, pid } = wanted;
  const { response } = exchange;
  const client = watchClient(exchange);
  const options = { ...wanted.options, signal: client.done };
  const watchedPid = pid !== undefined && isRunning(pid) ? pid : undefined;
  const job = (lease: Lease): Promise<void> => hold(lease, client, { ...exchange, watchedPid });

  try {
    if (permits !== undefined) await locker.semaphore(key, { permits }).withPermit(options, job);
    else if (once === undefined) await locker.withLock(key, options, job);
    else {
      const run = await locker.runOnce(key, { ...once, ...options }, ({ lease }) => job(lease));
      if (!run.ran) return sendSkip(response, run);
    }
  } catch (error) {
    const isClientsOwn = error instanceof ReportedFailure || error instanceof JobInterruptedError;
    if (!isClientsOwn) throw permits === undefined ? heldByClient(error) : error;
  }
  send(response, 200, { released: true });
}

/** Stands in for the client's job: returns or throws as that job did. */
async function hold(
  lease: Lease,
  client: Client,
  { response, askedAt, watchedPid }: Exchange & { readonly watchedPid: number | undefined },
): Promise<void> {
  if (client.done.aborted || response.writableEnded) throw new JobInterruptedError();

  const sendValidity = (): void => {
    // A child process that inherited the connection keeps it open after the client has died.
    if (watchedPid !== undefined && !isRunning(watchedPid)) client.disconnect("the client has exited");
    // A client that is not reading gets a fresh line as soon as it has caught up.
    if (response.writableNeedDrain || response.writableEnded) return;
    // Read the clock before the lease, so that a stall in between makes the expiry earlier, never later.
    const untilMs = Math.floor(performance.now() - askedAt + lease.remainingMs);
    response.write(`${JSON.stringify({ token: String(lease.token), untilMs })}\n`);
  };
  response.writeHead(200, { "content-type": "application/x-ndjson" });
  sendValidity();
  const timer = setInterval(sendValidity, lease.remainingMs / LINES_PER_VALIDITY);
  response.on("drain", sendValidity);

  const end = AbortSignal.any([client.done, lease.signal]);
  if (!end.aborted) await next(end, "abort");
  clearInterval(timer);
  response.off("drain", sendValidity);

  // Notify the client first, because recording the loss may take as long as the backends are unreachable.
  const loss: unknown = lease.signal.reason;
  if (loss instanceof LeaseLostError) send(response, 503, loss.toJSON());
  lease.signal.throwIfAborted();

  const outcome = client.outcome();
  switch (outcome.kind) {
    case "succeeded":
      return;
    case "failed":
      throw new ReportedFailure(outcome.message);
    case "interrupted":
      throw new JobInterruptedError();
  }
}

function watchClient({ request, response }: Exchange): Client {
  const done = new AbortController();
  let outcome: Outcome = { kind: "interrupted" };
  let body = "";

  const disconnect = (message: string): void => {
    send(response, 400, { message });
    abortTogether(done);
  };
  response.once("close", () => abortTogether(done));
  // After a half-close, the client can still read, and must be told that its lock is gone.
  response.socket?.prependOnceListener("end", () => {
    disconnect("the lock was released because the client closed its side of the connection");
  });

  request.setEncoding("utf8").on("data", (text: string) => {
    body = (body + text).slice(0, MAX_OUTCOME_LENGTH);
  });
  request.once("end", () => {
    // A client without a body, such as curl, holds the lock until it disconnects.
    if (body === "") return;
    const reported = response.headersSent ? parseOutcome(body) : undefined;
    if (reported === undefined) {
      return disconnect('the body must be "succeeded" or "failed: MESSAGE", sent after the lock is granted');
    }
    outcome = reported;
    done.abort();
  });

  return { done: done.signal, outcome: () => outcome, disconnect };
}

function parseOutcome(body: string): Outcome | undefined {
  const text = body.trim();
  if (text === "succeeded") return { kind: "succeeded" };
  if (!/^failed(:|$)/.test(text)) return undefined;
  return { kind: "failed", message: text.slice("failed:".length).trim() || "no reason given" };
}

function isRunning(pid: number): boolean {
  return exists(pid) && !isZombie(pid);
}

function exists(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    // The process of another user exists, but may not be signalled.
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}

/** A process that has died can still be signalled until its parent waits for it. */
function isZombie(pid: number): boolean {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    // The state follows the process name, which may itself contain parentheses.
    return stat.slice(stat.lastIndexOf(")")).startsWith(") Z");
  } catch {
    // The system may hide the processes of other users.
    return false;
  }
}

let leaving: AbortController[] = [];

/**
 * Aborts all clients that disconnect in the same tick together. Otherwise each of thousands of waiters would wake
 * the next one, which would contact every backend just before being aborted too.
 */
function abortTogether(client: AbortController): void {
  if (leaving.push(client) > 1) return;
  setImmediate(() => {
    const reason = new JobInterruptedError();
    const all = leaving;
    leaving = [];
    for (const each of all) each.abort(reason);
  });
}

function sendSkip(response: ServerResponse, skip: NotRun): void {
  const error = "error" in skip ? heldByClient(skip.error) : undefined;
  const detail = error instanceof Error ? ` (${error.message})` : "";
  send(response, SKIP_STATUS[skip.reason], {
    message: `the job did not run: ${skip.reason}${detail}`,
    ...skip,
    error,
  });
}

/** The holder may be another client of this sidecar, which the locker's message would call "this process". */
function heldByClient(error: unknown): unknown {
  if (!(error instanceof LockHeldError)) return error;
  return new LockHeldError(error, { kind: "another-owner", holder: error.holder });
}

/** Ends the response. If the lock was granted, this is the last line, and says that the lock is no longer held. */
export function send(response: ServerResponse, status: number, body: object): void {
  if (response.writableEnded) return;
  const wasGranted = response.headersSent;
  if (!wasGranted) response.writeHead(status, { "content-type": "application/json" });
  response.end(`${JSON.stringify(wasGranted ? { untilMs: 0, ...body } : body)}\n`);
}
