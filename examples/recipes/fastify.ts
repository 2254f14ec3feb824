import { finished } from "node:stream";
import type { FastifyReply, FastifyRequest } from "fastify";
import {
  AbortedError,
  ClosedError,
  GuardBlockedError,
  LeaseLostError,
  LockHeldError,
  NoQuorumError,
  QuarantinedError,
  RolledBackError,
  StaleTokenError,
  type Lease,
  type Locker,
  type MultiLease,
} from "quorum-lock";

type LeaseFor<Keys> = Keys extends string ? Lease : MultiLease;

const OUTCOME = "request-outcome";
const UNAVAILABLE = [NoQuorumError, QuarantinedError, ClosedError];
const NOTHING_WRITTEN = [StaleTokenError, RolledBackError, GuardBlockedError];

/**
 * Runs a route's handler under the lock of one key or several. The client gets one of three answers:
 *
 * - The handler's own response: the request was applied as that response says.
 * - An error with `Request-Outcome: not-applied`: nothing was written, so a retry is safe.
 * - An error with `Request-Outcome: unknown`: the request may have been applied.
 *
 * That only holds if the handler's one side effect is its last guarded call, such as a `db.transaction`, and
 * if the handler doesn't catch that call's error. If yours does more, empty `NOTHING_WRITTEN`.
 */
// app.post("/seats", locked(locker, (request) => request.body.seats.map(seatKey), bookSeats));
export function locked<Request extends FastifyRequest, Keys extends string | readonly string[]>(
  locker: Locker,
  keysOf: (request: Request) => Keys,
  handler: (request: Request, reply: FastifyReply, lease: LeaseFor<Keys>) => Promise<unknown>,
  waitMs = 5_000,
) {
  return async (request: Request, reply: FastifyReply): Promise<unknown> => {
    if (reply.raw.closed) return undefined; // the client left during an earlier hook
    const left = new AbortController();
    reply.raw.once("close", () => left.abort());
    // Fastify's reply never settles if the client leaves, so `return reply.send(stream)` would keep the lock.
    // oxlint-disable-next-line unicorn/no-thenable -- a reply already is one
    reply.then = (resolve) => void finished(reply.raw, () => resolve());

    let hasStarted = false;
    let hasReturned = false;
    try {
      return await locker.withLock(keysOf(request), { waitMs, signal: left.signal }, async (lease) => {
        hasStarted = true;
        const result = await handler(request, reply, lease as LeaseFor<Keys>);
        hasReturned = true;
        return result;
      });
    } catch (error) {
      // The guard has let the write commit, so it stands although the lock was lost afterwards.
      if (hasReturned && error instanceof LeaseLostError) return error.result;
      if (!hasStarted && error instanceof AbortedError) return undefined; // the client has left

      const status = retryStatusOf(error, hasStarted);
      reply.header(OUTCOME, hasStarted && status === undefined ? "unknown" : "not-applied");
      if (status === undefined) throw error;
      request.log.warn(error);
      return reply.code(status).send();
    }
  };
}

/** The status that invites a retry, or undefined for an error that is left to your error handler. */
function retryStatusOf(error: unknown, hasStarted: boolean): number | undefined {
  // Once the handler has started, any other error may come from an inner lock, after the commit.
  if (hasStarted) return NOTHING_WRITTEN.some((kind) => error instanceof kind) ? 503 : undefined;
  if (error instanceof LockHeldError) return 409;
  return UNAVAILABLE.some((kind) => error instanceof kind) ? 503 : undefined;
}
