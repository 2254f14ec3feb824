/** The HTTP server of `quorum-lock dashboard`: `GET /` renders the page, and three POST routes change a job. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import type { Locker } from "../api/locker.js";
import { QuorumLockError } from "../errors/errors.js";
import { checkJobName } from "../jobs/job-store.js";
import { diagnose, type CheckedDeployment, type CheckReport } from "../summary/diagnose.js";
import { explain } from "../cli/explain.js";
import { printError } from "../cli/output/terminal.js";
import { explainedByOutage } from "../cli/quorum-warning.js";
import { RequestError } from "../cli/serve/local-request.js";
import { findLocks } from "../summary/lock-summary.js";
import { checkAccess, SECURITY_HEADERS } from "./access.js";
import { Feed } from "./feed.js";
import { JobActions } from "./job-actions.js";
import { jobPage, overviewPage, urlOf, type JobDetails, type JobListing, type PageContext } from "./page.js";
import { RoundTrips } from "./round-trips.js";

export interface DashboardOptions {
  readonly deployment: CheckedDeployment;
  readonly token: string;
  readonly isReadOnly: boolean;
  /** Shown next to the title, if the data isn't what the operator might assume. */
  readonly caveat: string;
}

export interface Dashboard {
  readonly server: Server;
  /** Stops serving, and withdraws the run requests that no host has taken yet. */
  close(): Promise<void>;
}

/** Bounds the memory and the time of a listing. The page says when there are more. */
const MAX_LOCKS = 20_000;
/** The overview offers to repeat the runs of this many failing jobs. Each offer costs a few requests per refresh. */
const MAX_OFFERS = 10;
/** The details of this many jobs are cached. */
const MAX_JOB_FEEDS = 50;
const MAX_FORM_BYTES = 16_384;
const REQUEST_TIMEOUT_MS = 10_000;

export function createDashboard(locker: Locker, options: DashboardOptions): Dashboard {
  const { deployment, token, isReadOnly, caveat } = options;
  const feedOf = <T>(read: () => Promise<T>): Feed<T> =>
    new Feed(() => read().catch((error: unknown) => Promise.reject(explainedByOutage(locker, error))));

  const roundTrips = new RoundTrips();
  const health = feedOf(checkBackends);
  const jobs = feedOf(listJobs);
  const locks = feedOf(() => findLocks(locker, { limit: MAX_LOCKS }));
  const jobFeeds = new Map<string, Feed<JobDetails>>();
  const actions = new JobActions(locker, (name) => {
    jobs.invalidate();
    jobFeeds.get(name)?.invalidate();
  });

  /** The same diagnosis as that of `check --read-only`. */
  async function checkBackends(): Promise<CheckReport> {
    const examined = (await locker.admin.checkHealth()).map((each) => roundTrips.smoothed(each));
    return diagnose(examined, deployment, new Map());
  }

  async function listJobs(): Promise<JobListing> {
    const reports = await locker.admin.jobs();
    const unhealthy = isReadOnly ? [] : reports.filter(({ problems }) => problems.length > 0);
    const offers = unhealthy
      .slice(0, MAX_OFFERS)
      .map(async ({ name }) => [name, await actions.offerFor(name)] as const);
    return { reports, offers: new Map(await Promise.all(offers)) };
  }

  async function readJob(name: string): Promise<JobDetails> {
    const [report, offer] = await Promise.all([locker.admin.job(name), actions.offerFor(name)]);
    return { report, offer };
  }

  function jobFeed(name: string): Feed<JobDetails> {
    if (!jobFeeds.has(name) && jobFeeds.size >= MAX_JOB_FEEDS) jobFeeds.clear();
    const feed = jobFeeds.get(name) ?? feedOf(() => readJob(name));
    jobFeeds.set(name, feed);
    return feed;
  }

  async function page(query: URLSearchParams): Promise<string> {
    const context: PageContext = { token, isReadOnly, caveat, query, actions };
    const name = query.has("job") ? jobNameIn(query) : undefined;
    // The health check goes first, so that it doesn't queue behind the listings that this request starts.
    const backends = await health.get();
    if (name !== undefined) return jobPage(context, name, backends, await jobFeed(name).get());
    return overviewPage(context, backends, ...(await Promise.all([jobs.get(), locks.get()])));
  }

  async function answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [path = "", search] = (request.url ?? "").split(/\?(.*)/s);
    const query = new URLSearchParams(search);
    checkAccess(request, query, token);

    if (path === "/" && (request.method === "GET" || request.method === "HEAD")) {
      const body = await page(query);
      response.writeHead(200, { "content-type": "text/html; charset=utf-8" }).end(body);
      return;
    }

    if (path !== "/run" && path !== "/pause" && path !== "/resume")
      throw new RequestError(404, "no such page");
    if (isReadOnly) throw new RequestError(403, "this dashboard was started with --read-only");
    if (request.method !== "POST") throw new RequestError(405, "changes need a POST request");

    const name = jobNameIn(query);
    if (path === "/run") actions.run(name, query);
    else if (path === "/pause") await actions.pause(name, await formOf(request));
    else await actions.resume(name);
    // After the redirect, reloading the page doesn't repeat the change.
    response.writeHead(303, { location: urlOf(token, "/", { job: name }) }).end();
  }

  const server = createServer({ requestTimeout: REQUEST_TIMEOUT_MS }, (request, response) => {
    for (const [name, value] of Object.entries(SECURITY_HEADERS)) response.setHeader(name, value);
    answer(request, response).catch((error: unknown) => fail(response, error));
  });

  return {
    server,
    close() {
      server.close().closeAllConnections();
      return actions.close();
    },
  };
}

function jobNameIn(query: URLSearchParams): string {
  return checkJobName(query.get("job") ?? "");
}

async function formOf(request: IncomingMessage): Promise<URLSearchParams> {
  const { "content-length": length = 0, "transfer-encoding": encoding } = request.headers;
  if (encoding !== undefined || Number(length) > MAX_FORM_BYTES) {
    throw new RequestError(413, `the form must have a Content-Length of at most ${MAX_FORM_BYTES} bytes`);
  }
  return new URLSearchParams(await text(request));
}

function fail(response: ServerResponse, error: unknown): void {
  if (response.destroyed) return;
  const send = (status: number, message: string): void =>
    void response.writeHead(status, { "content-type": "text/plain; charset=utf-8" }).end(`${message}\n`);

  if (error instanceof RequestError) send(error.status, error.message);
  else if (error instanceof QuorumLockError) send(400, error.message);
  else {
    printError(explain(error).line);
    send(500, "internal error");
  }
}
