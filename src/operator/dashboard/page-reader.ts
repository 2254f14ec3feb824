/** Reads what the pages show. All users share the data, but each request gets its own HTML. */
import type { Locker } from "../../core/api/locker.js";
import { QuorumLocker } from "../../core/api/quorum-locker.js";
import { createJobs } from "../../jobs/create-jobs.js";
import { diagnose, type CheckReport } from "../diagnosis/diagnose.js";
import { findAllJobs, missingJobsText } from "../diagnosis/find-jobs.js";
import { findLocks } from "../diagnosis/lock-summary.js";
import { failureText } from "./failure-text.js";
import { Feed } from "./feed.js";
import { jobPage, overviewPage, type JobDetails, type JobListing, type PageContext } from "./page.js";

export interface PageReader {
  overview(context: PageContext): Promise<string>;
  job(context: PageContext, name: string): Promise<string>;
}

/** Bounds the memory and the time of a listing. The page says when there are more. */
const MAX_LOCKS = 20_000;
/** The details of this many jobs are cached. */
const MAX_JOB_FEEDS = 50;

export function createPageReader(locker: Locker): PageReader {
  const { deployment, configuredQuorum } = QuorumLocker.coreOf(locker).resolved;
  const feedOf = <T>(read: () => Promise<T>): Feed<T> =>
    new Feed(read, (error) => failureText(locker, error));

  const health = feedOf(checkBackends);
  const jobs = feedOf(listJobs);
  const locks = feedOf(() => findLocks(locker, { limit: MAX_LOCKS }));
  const jobFeeds = new Map<string, Feed<JobDetails>>();

  /** The diagnosis of `check --read-only`. */
  async function checkBackends(): Promise<CheckReport> {
    return diagnose(await locker.admin.checkHealth(), { ...deployment, configuredQuorum }, new Map());
  }

  async function listJobs(): Promise<JobListing> {
    const { reports, fault } = await findAllJobs(locker);
    // The previous listing is worth more than an empty one.
    if (fault !== undefined && reports.length === 0) throw fault;

    return { reports, gap: fault && missingJobsText(fault) };
  }

  function jobFeed(name: string): Feed<JobDetails> {
    if (!jobFeeds.has(name) && jobFeeds.size >= MAX_JOB_FEEDS) jobFeeds.clear();
    const feed = jobFeeds.get(name) ?? feedOf(async () => ({ report: await createJobs(locker).get(name) }));
    jobFeeds.set(name, feed);
    return feed;
  }

  // The health check goes first, so that it doesn't queue behind the listings that the same request starts.
  return {
    async overview(context) {
      return overviewPage(context, await health.get(), ...(await Promise.all([jobs.get(), locks.get()])));
    },
    async job(context, name) {
      return jobPage(context, name, await health.get(), await jobFeed(name).get());
    },
  };
}
