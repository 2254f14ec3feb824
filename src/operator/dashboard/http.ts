/** Requests and responses, in the forms in which `node:http`, Express and Fastify pass them. */
import type { IncomingMessage, ServerResponse } from "node:http";

/** A request of `node:http` or Express, or one of Fastify, which wraps it. */
export type DashboardRequest = IncomingMessage | { readonly raw: IncomingMessage };

/**
 * Responds to every request that it gets, whatever its path. Resolves once it has responded, and never
 * rejects.
 */
export type DashboardHandler<Request = IncomingMessage> = (
  request: Request,
  response: ServerResponse | { readonly raw: ServerResponse },
) => Promise<void>;

/** A request that is rejected before it reaches the locker. @internal */
export class RequestError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Doesn't test for `raw`, because some middleware stores the body under that name. @internal */
export function messageOf(request: DashboardRequest): IncomingMessage {
  return "pipe" in request ? request : request.raw;
}

/** @internal */
export function queryOf({ url = "" }: IncomingMessage): URLSearchParams {
  return new URLSearchParams(url.replace(/^[^?]*/, ""));
}
