/**
 * Answers the dashboard's requests: GET renders a page, and POST changes a job. The query says which, and the path is
 * ignored, because proxies and routers may each have stripped a part of it.
 */
import { randomBytes } from "node:crypto";
import type { Locker } from "../api/locker.js";
import { QuorumLocker } from "../api/quorum-locker.js";
import { QuorumLockError } from "../errors/errors.js";
import { checkJobName } from "../jobs/records/job-store.js";
import { checkSender, SECURITY_HEADERS, type DashboardUser } from "./access.js";
import { failureText } from "./failure-text.js";
import {
  formOf,
  messageOf,
  queryOf,
  RequestError,
  type DashboardHandler,
  type DashboardRequest,
} from "./http.js";
import { pause, resume, run, type Change, type ChangeOutcome } from "./job-actions.js";
import { createPageReader } from "./page-reader.js";
import { failurePage, urlOf, type PageContext } from "./page.js";

interface HandlerOptions<Request> {
  /** Rejects with a `RequestError` to deny access. */
  readonly identify: (request: Request) => Promise<DashboardUser>;
  /** The CLI's token, which every link must carry. */
  readonly token?: string;
  /** Shown next to the title, if the data isn't what the operator might assume. */
  readonly caveat?: string;
  /** Cancels the run requests that no host has taken yet. */
  readonly signal?: AbortSignal;
}

interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

const HTML = { "content-type": "text/html; charset=utf-8" };
const TEXT = { "content-type": "text/plain; charset=utf-8" };

export function createHandler<Request extends DashboardRequest>(
  locker: Locker,
  { identify, token, caveat = "", signal }: HandlerOptions<Request>,
): DashboardHandler<Request> {
  const { closing } = QuorumLocker.coreOf(locker);
  const pages = createPageReader(locker);

  async function answer(request: Request): Promise<Reply> {
    const message = messageOf(request);
    checkSender(message);
    const user = await identify(request);
    if (closing.interrupted()) throw new RequestError(503, "this instance has closed its locker");

    const query = queryOf(message);
    const context: PageContext = { token, isReadOnly: !user.canChange, caveat, query };
    if (message.method === "GET" || message.method === "HEAD") {
      const page = query.has("job") ? pages.job(context, jobNameIn(query)) : pages.overview(context);
      return { status: 200, headers: HTML, body: await page };
    }

    if (message.method !== "POST") throw new RequestError(405, "only GET, HEAD and POST are allowed");
    if (!user.canChange) throw new RequestError(403, "your access is read-only");

    const job = jobNameIn(query);
    const outcome = await changeJob({ locker, job, userName: user.name, signal }, request, query);
    pages.invalidate();
    if (outcome.kind === "failed")
      return { status: 409, headers: HTML, body: failurePage(context, job, outcome.why) };

    // After the redirect, reloading the page doesn't repeat the change.
    const location = urlOf(token, { job, change: randomBytes(4).toString("hex") });
    return { status: 303, headers: { location }, body: "" };
  }

  return async (request, response) => {
    const { status, headers, body } = await answer(request).catch((error: unknown) =>
      errorReply(locker, error),
    );

    const raw = "writeHead" in response ? response : response.raw;
    // The application may have responded meanwhile, with a timeout or a redirect to its login page.
    if (raw.headersSent) return;
    raw.writeHead(status, { ...SECURITY_HEADERS, ...headers });
    raw.end(body);
  };
}

async function changeJob(
  change: Change,
  request: DashboardRequest,
  query: URLSearchParams,
): Promise<ChangeOutcome> {
  switch (query.get("action")) {
    case "run":
      return run(change, query);
    case "pause":
      return pause(change, await formOf(request));
    case "resume":
      return resume(change);
    default:
      throw new RequestError(400, "no such action");
  }
}

function jobNameIn(query: URLSearchParams): string {
  return checkJobName(query.get("job") ?? "");
}

function errorReply(locker: Locker, error: unknown): Reply {
  if (error instanceof RequestError)
    return { status: error.status, headers: TEXT, body: `${error.message}\n` };
  const status = error instanceof QuorumLockError ? 400 : 500;
  return { status, headers: TEXT, body: `${failureText(locker, error)}\n` };
}
