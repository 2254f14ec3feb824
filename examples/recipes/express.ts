import type { Request, RequestHandler, Response } from "express";
import {
  AbortedError,
  LockHeldError,
  NoQuorumError,
  QuarantinedError,
  type Lease,
  type Locker,
} from "quorum-lock";

// app.post("/carts/:id", locked(locker, (request) => cartKey(request.params.id), updateCart));
export function locked(
  locker: Locker,
  keyOf: (request: Request) => string,
  handler: (request: Request, response: Response, lease: Lease) => Promise<unknown>,
  waitMs = 5_000,
): RequestHandler {
  return async (request, response, next) => {
    if (response.closed) return; // the client left during an earlier middleware
    const left = new AbortController();
    response.once("close", () => left.abort());
    let hasStarted = false;
    try {
      const options = { waitMs, signal: left.signal };
      await locker.withLock(keyOf(request), options, (lease) => {
        hasStarted = true;
        return handler(request, response, lease);
      });
    } catch (error) {
      if (hasStarted) next(error); // the handler may have committed, so don't invite a retry
      else if (error instanceof LockHeldError) response.sendStatus(409);
      else if (error instanceof NoQuorumError || error instanceof QuarantinedError) response.sendStatus(503);
      else if (!(error instanceof AbortedError)) next(error);
    }
  };
}
