/** Requests and responses, in the forms in which `node:http`, Express, Fastify and NestJS pass them. */
import type { IncomingMessage, ServerResponse } from "node:http";

/** A request of `node:http` or Express, or one of Fastify, which wraps it. */
export type DashboardRequest = IncomingMessage | { readonly raw: IncomingMessage };

/** Responds to every request that it gets, whatever its path. Resolves once it has responded, and never rejects. */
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

const MAX_FORM_BYTES = 16_384;

/** Doesn't test for `raw`, because some middleware stores the body under that name. @internal */
export function messageOf(request: DashboardRequest): IncomingMessage {
  return "pipe" in request ? request : request.raw;
}

/** @internal */
export function queryOf({ url = "" }: IncomingMessage): URLSearchParams {
  return new URLSearchParams(url.replace(/^[^?]*/, ""));
}

/** Reads the form, unless a body parser already has. @internal */
export async function formOf(request: DashboardRequest): Promise<URLSearchParams> {
  const message = messageOf(request);
  // `body` doesn't tell: Express 4's JSON parser sets it to {} even for a form, which it leaves unread.
  if (!message.readableDidRead) return new URLSearchParams(await readBody(message));

  const { body } = request as { readonly body?: unknown };
  if (typeof body === "string" || Buffer.isBuffer(body)) return new URLSearchParams(body.toString());
  if (typeof body === "object" && body !== null) return new URLSearchParams(body as Record<string, string>);
  // An empty form would turn a pause of one hour into one without an end.
  throw new RequestError(500, "the application has read the form, but has not stored it in request.body");
}

async function readBody(message: IncomingMessage): Promise<string> {
  let body = "";
  // A form is percent-encoded, so each character is one byte.
  for await (const chunk of message.setEncoding("utf8").iterator({ destroyOnReturn: false })) {
    body += chunk as string;
    if (body.length > MAX_FORM_BYTES) throw new RequestError(413, `the form exceeds ${MAX_FORM_BYTES} bytes`);
  }
  return body;
}
