import { finished } from "node:stream";
import type { FastifyReply, FastifyRequest } from "fastify";
import { AbortedError, LockHeldError, NoQuorumError, type Lease, type Locker } from "quorum-lock";

// app.post("/carts/:id", locked(locker, (request) => cartKey(request.params.id), updateCart));
export function locked<Request extends FastifyRequest>(
  locker: Locker,
  keyOf: (request: Request) => string,
  handler: (request: Request, reply: FastifyReply, lease: Lease) => Promise<unknown>,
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
    try {
      const options = { waitMs, signal: left.signal };
      return await locker.withLock(keyOf(request), options, (lease) => {
        hasStarted = true;
        return handler(request, reply, lease);
      });
    } catch (error) {
      if (hasStarted) throw error; // the handler may have committed, so don't invite a retry
      if (error instanceof LockHeldError) return reply.code(409).send();
      if (error instanceof NoQuorumError) return reply.code(503).send();
      if (error instanceof AbortedError) return undefined;
      throw error;
    }
  };
}
