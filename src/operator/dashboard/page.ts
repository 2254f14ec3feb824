/** Renders the dashboard. It only lays out what `operator/diagnosis/` has derived for the terminal too. */
import { createHash } from "node:crypto";
import type { JobReport } from "../../jobs/records/job-report.js";
import type { BackendReport, CheckFinding, CheckReport } from "../diagnosis/diagnose.js";
import {
  backendStatus,
  findingStatus,
  latencyText,
  outageText,
  problemsFirst,
  quorumStatus,
} from "../diagnosis/backend-summary.js";
import {
  jobFacts,
  jobsStatus,
  summarizeJob,
  summarizeJobs,
  summarizeRun,
  type JobSummary,
  type Outcome,
  type RunSummary,
} from "../diagnosis/job-summary.js";
import {
  coverageText,
  locksStatus,
  summarizeLock,
  type FoundLocks,
  type LockSummary,
} from "../diagnosis/lock-summary.js";
import { keyText, printable, roughMs, timeText, timeZoneText } from "../diagnosis/text.js";
import type { Status } from "../diagnosis/tone.js";
import type { Reading } from "./feed.js";
import { html, Html } from "./html.js";
import { SCRIPT } from "./script.js";
import { STYLE } from "./style.js";

export interface PageContext {
  readonly token: string | undefined;
  readonly caveat: string;
  readonly query: URLSearchParams;
}

export interface JobListing {
  readonly reports: readonly JobReport[];
  /** Why jobs may be missing. */
  readonly gap?: string | undefined;
}

export interface JobDetails {
  /** Undefined if there is no such job. */
  readonly report: JobReport | undefined;
}

const ROWS_PER_PAGE = 50;
/** Younger data isn't worth a remark. */
const SHOW_AGE_AFTER_MS = 5_000;
/** The content security policy has the hashes of these, so they must be sent exactly as they are. */
const STYLE_ELEMENT = new Html(`<style>${STYLE}</style>`);
const SCRIPT_ELEMENT = new Html(`<script type="module">${SCRIPT}</script>`);

/**
 * A URL that is only a query keeps the browser's path, whatever it is, and whether or not it ends in a slash.
 */
function urlOf(token: string | undefined, parameters: Readonly<Record<string, string>> = {}): string {
  return `?${new URLSearchParams({ ...parameters, ...(token !== undefined && { token }) }).toString()}`;
}

export function overviewPage(
  context: PageContext,
  health: Reading<CheckReport>,
  listing: Reading<JobListing>,
  locks: Reading<FoundLocks>,
): string {
  const jobs = { ...listing, value: listing.value && summarizeJobs(listing.value.reports) };
  const gap = listing.value?.gap;
  const statuses = {
    backends: statusOf(health, quorumStatus),
    jobs: statusOf(jobs, (all) => (gap === undefined ? jobsStatus(all) : incomplete(jobsStatus(all)))),
    locks: statusOf(locks, locksStatus),
  };
  const outage = health.value && outageText(health.value);
  const headline = Object.values(statuses).find(({ tone }) => tone === "bad")?.text;

  return documentOf(
    context,
    headline,
    html`<nav class="tiles" aria-label="Summary">
        ${tile("Backends", statuses.backends)}${tile("Jobs", statuses.jobs)}${tile("Locks", statuses.locks)}
      </nav>
      <div>${outage !== undefined && notice(statuses.backends, html`${outage}`)}</div>
      ${section("Backends", health, backendsTable)}
      ${section("Jobs", jobs, (all) => jobsTable(context, all, listing.value))}
      ${section("Locks", locks, (found) => locksTable(context, found))}`,
  );
}

export function jobPage(
  context: PageContext,
  name: string,
  { value: health }: Reading<CheckReport>,
  details: Reading<JobDetails>,
): string {
  const outage = health && outageText(health);
  const isAtRisk = health !== undefined && health.availability.level !== "good";
  return documentOf(
    context,
    keyText(name),
    html`<p><a id="overview" href="${urlOf(context.token)}">← Overview</a></p>
      <div>
        ${isAtRisk && notice(quorumStatus(health), outage === undefined ? html`${status(quorumStatus(health))}: ${health.availability.text}` : html`${outage}`)}
      </div>
      ${section("Job", details, (found) => jobDetails(name, found))}`,
  );
}

function documentOf(
  { token, caveat, query }: PageContext,
  headline: string | undefined,
  content: Html,
): string {
  const remarks = [caveat, `updated ${timeText(new Date())}`].filter((remark) => remark !== "");
  return html`<!doctype html>
    <html lang="en">
      <head>
        <meta charset="utf-8" />
        <meta name="viewport" content="width=device-width, initial-scale=1" />
        <title>${headline !== undefined && `${headline} · `}quorum-lock</title>
        <link rel="icon" href="data:," />
        ${STYLE_ELEMENT}${SCRIPT_ELEMENT}
      </head>
      <body>
        <div id="offline" role="alert"></div>
        <main>
          <header>
            <h1><a id="home" href="${urlOf(token)}">quorum-lock</a></h1>
            <small>${remarks.join(" · ")}</small>
            <form role="search">
              ${token !== undefined && html`<input type="hidden" name="token" value="${token}" />`}
              <input
                id="filter"
                type="search"
                name="q"
                value="${query.get("q") ?? ""}"
                placeholder="Job, lock or host"
                aria-label="Filter by job, lock or host"
              />
              <button id="apply-filter">Filter</button>
            </form>
          </header>
          <noscript>Without JavaScript, this page doesn't refresh itself.</noscript>
          ${content}
          <p class="heading muted">${timeZoneText()}</p>
        </main>
      </body>
    </html>`.text;
}

/** A status that is stale must not look reassuring. */
function statusOf<T>({ value, failure, isStale }: Reading<T>, derive: (value: T) => Status): Status {
  if (failure !== undefined) return { text: "unknown", tone: "doubtful" };
  if (value === undefined) return { text: "loading…", tone: "neutral" };
  return isStale ? { text: `stale: ${derive(value).text}`, tone: "doubtful" } : derive(value);
}

function incomplete({ text, tone }: Status): Status {
  return { text: `incomplete: ${text}`, tone: tone === "bad" ? tone : "doubtful" };
}

function tile(title: string, summary: Status): Html {
  const id = title.toLowerCase();
  return html`<a id="to-${id}" class="tile ${summary.tone}" href="#${id}"
    ><small>${title}</small>${status(summary)}</a
  >`;
}

function section<T>(title: string, reading: Reading<T>, render: (value: T) => Html): Html {
  const { value, ageMs, failure, isStale } = reading;
  const age = `read ${roughMs(ageMs)} ago`;
  const why = printable(failure ?? "waiting for the backends");
  const warning = isStale ? `Stale data, ${age}: ${why}` : failure && `Unavailable: ${why}`;
  const waiting = failure === undefined && html`<p class="card padded muted">Waiting for the backends…</p>`;
  return html`<section id="${title.toLowerCase()}">
    <div class="heading">
      <h2>${title}</h2>
      <small>${value !== undefined && ageMs > SHOW_AGE_AFTER_MS && age}</small>
    </div>
    <div>${warning !== undefined && notice({ tone: "doubtful" }, warning)}</div>
    <div class="${isStale ? "stale" : ""}">${value === undefined ? waiting : render(value)}</div>
  </section>`;
}

function backendsTable(report: CheckReport): Html {
  const backends = problemsFirst(report.backends, ({ findings }) => findings);
  const notes = backends.map(({ findings }) => findingNotes(findings));
  // What is true of every backend is only said once.
  const isCommon = ({ text }: Status): boolean =>
    notes.length > 1 && notes.every((ofBackend) => ofBackend.some((each) => each.text === text));
  const common = (notes[0] ?? [])
    .filter(isCommon)
    .map(({ text, tone }) => ({ text: `all backends: ${text}`, tone }));
  const overall = findingNotes(report.overall.filter((finding) => finding !== report.availability));

  return html`<div class="card">
    <table>
      ${backends.map((backend, i) =>
        backendRow(
          backend,
          (notes[i] ?? []).filter((each) => !isCommon(each)),
        ),
      )}
    </table>
    <div class="summary">${[findingNote(report.availability), ...overall, ...common].map(note)}</div>
  </div>`;
}

function backendRow(report: BackendReport, notes: readonly Status[]): Html {
  const { backend, server, latencyMs } = report;
  return html`<tbody>
    <tr>
      <th scope="row"><bdi>${printable(backend)}</bdi></th>
      <td>${status(backendStatus(report))}</td>
      <td class="muted"><bdi>${printable(server ?? "")}</bdi></td>
      <td class="muted short">${latencyMs !== undefined && latencyText(latencyMs)}</td>
    </tr>
    ${notesRow(4, notes)}
  </tbody>`;
}

function findingNotes(findings: readonly CheckFinding[]): readonly Status[] {
  return findings.filter(({ level }) => level !== "good").map(findingNote);
}

function findingNote(finding: CheckFinding): Status {
  const { text, tone } = findingStatus(finding);
  return { text: finding.remedy === undefined ? text : `${text}; ${printable(finding.remedy)}`, tone };
}

function jobsTable(context: PageContext, jobs: readonly JobSummary[], listing: JobListing | undefined): Html {
  const titles = ["Name", "Status", "Recent runs", "Last run", "Host", "Next run"];
  const table = pagedTable(context, {
    what: "jobs",
    titles,
    items: jobs,
    searchedIn: ({ report }) => [report.name, report.lastRun?.label],
    row: (job) => jobRow(context, job),
  });
  return html`<div>${listing?.gap !== undefined && notice({ tone: "doubtful" }, printable(listing.gap))}</div>
    ${table}`;
}

function jobRow(context: PageContext, job: JobSummary): Html {
  const { report, name, recentRuns, lastRun, host, nextRun } = job;
  const id = idOf(report.name);
  const url = urlOf(context.token, { job: report.name });

  return html`<tbody id="job-${id}">
    <tr>
      <th scope="row">
        <a id="name-${id}" href="${url}"><bdi>${name}</bdi></a>
      </th>
      <td>${status(job.status)}</td>
      <td>${marks(recentRuns)}</td>
      ${cell("last", lastRun)}${cell("on", host, "text")}${cell("next", nextRun)}
    </tr>
    ${notesRow(6, jobNotes(job))}
  </tbody>`;
}

function jobNotes({ problems }: JobSummary): readonly Status[] {
  return problems.map((text): Status => ({ text, tone: "bad" }));
}

function jobDetails(name: string, { report }: JobDetails): Html {
  if (report === undefined)
    return html`<p class="card padded"><bdi>There is no job ${keyText(name)}.</bdi></p>`;

  const job = summarizeJob(report);
  const facts = jobFacts(report).map(
    ([label, text]) =>
      html`<dt>${label}</dt>
        <dd><bdi>${text}</bdi></dd>`,
  );
  const titles = ["Scheduled", "Result", "Started", "Took", "Host", "Attempt"];

  return html`<div class="card">
      <div class="padded">
        <p>
          <strong><bdi>${job.name}</bdi></strong> &ensp; ${status(job.status)}
        </p>
        <div>${jobNotes(job).map(note)}</div>
        <dl>${facts}</dl>
      </div>
    </div>
    <div class="heading"><h2>Recent runs</h2></div>
    ${table(titles, report.runs.map(summarizeRun).map(runRow), "It has not run yet.")}`;
}

function runRow({ scheduled, outcome, started, took, host, attempt, details }: RunSummary): Html {
  const tone = outcome.tone === "bad" ? "bad" : "neutral";
  return html`<tbody>
    <tr>
      <th scope="row">${scheduled}</th>
      <td>${status(outcome)}</td>
      ${cell("started", started)}${cell("took", took)}${cell("on", host, "text")}${cell("attempt", attempt)}
    </tr>
    ${notesRow(6, details === "" ? [] : [{ text: details, tone }])}
  </tbody>`;
}

function locksTable(context: PageContext, found: FoundLocks): Html {
  const warning = found.truncated
    ? `Only the first ${found.keys} locks were read. To find another one, run quorum-lock list PREFIX.`
    : !found.complete && coverageText(found);
  return html`<div>${typeof warning === "string" && notice({ tone: "doubtful" }, warning)}</div>
    ${pagedTable(context, {
      what: "locks",
      titles: ["Key", "Status", "Holder", "Age", "Expires in", "Waiting", "Backends", "Token"],
      items: found.reports,
      searchedIn: ({ key, label }) => [key, label],
      row: (report) => lockRow(summarizeLock(report)),
    })}`;
}

function lockRow(lock: LockSummary): Html {
  return html`<tbody>
    <tr>
      <th scope="row"><bdi>${lock.key}</bdi></th>
      <td>${status(lock.status)}</td>
      ${cell("by", lock.holder, "text")}${cell("for", lock.heldFor)}${cell("expires in", lock.expiresIn)}
      ${cell("waiting", lock.waiters)}${cell("on", lock.backends)}
      <td class="muted wide">${lock.token}</td>
    </tr>
  </tbody>`;
}

interface PagedTable<Item> {
  /** Also the id of its section, and the name of the parameter that holds its page number. */
  readonly what: "jobs" | "locks";
  readonly titles: readonly string[];
  readonly items: readonly Item[];
  readonly searchedIn: (item: Item) => readonly (string | undefined)[];
  readonly row: (item: Item) => Html;
}

/**
 * One page of the items that match the filter. The size of the HTML doesn't grow with the number of items.
 */
function pagedTable<Item>(
  { token, query }: PageContext,
  { what, titles, items, searchedIn, row }: PagedTable<Item>,
): Html {
  const filter = (query.get("q") ?? "").trim().toLowerCase();
  const matching = items.filter((item) =>
    searchedIn(item).some((text) => text?.toLowerCase().includes(filter)),
  );

  const pages = Math.max(1, Math.ceil(matching.length / ROWS_PER_PAGE));
  const page = Math.min(Math.max(1, Number.parseInt(query.get(what) ?? "") || 1), pages);
  const first = (page - 1) * ROWS_PER_PAGE;
  const shown = matching.slice(first, first + ROWS_PER_PAGE);

  const link = (text: string, to: number): Html => {
    const url = urlOf(token, { ...Object.fromEntries(query), [what]: String(to) });
    return html`<a id="${what}-${text}" class="button" href="${url}#${what}">${text}</a>`;
  };
  const navigation = html`<nav class="pages" aria-label="Pages of ${what}">
    <small>${first + 1}–${first + shown.length} of ${matching.length}</small>
    ${page > 1 && link("Previous", page - 1)}${page < pages && link("Next", page + 1)}
  </nav>`;
  const empty = items.length === 0 ? `No ${what} found.` : `No ${what} match the filter.`;
  return html`${table(titles, shown.map(row), empty)}${pages > 1 && navigation}`;
}

function table(titles: readonly string[], rows: readonly Html[], empty: string): Html {
  if (rows.length === 0) return html`<p class="card padded muted">${empty}</p>`;
  return html`<div class="card">
    <table>
      <thead>
        <tr>
          ${titles.map((title) => html`<th scope="col">${title}</th>`)}
        </tr>
      </thead>
      ${rows}
    </table>
  </div>`;
}

/** A phone has no room for the table's header, so it shows `label` before the text, and hides empty cells. */
function cell(label: string, text: string, kind: "short" | "text" = "short"): Html {
  return html`<td class="${text === "-" ? "none muted" : kind}" data-label="${label}">
    <bdi>${text}</bdi>
  </td>`;
}

function notesRow(columns: number, notes: readonly Status[]): Html | false {
  return (
    notes.length > 0 &&
    html`<tr class="notes">
      <td colspan="${columns}">${notes.map(note)}</td>
    </tr>`
  );
}

function note({ text, tone }: Status): Html {
  return html`<p class="note ${tone}"><bdi>${text}</bdi></p>`;
}

function notice({ tone }: Pick<Status, "tone">, content: Html | string): Html {
  return html`<p class="notice ${tone}"><bdi>${content}</bdi></p>`;
}

function status({ text, tone }: Status): Html {
  return html`<span class="status ${tone}">${text}</span>`;
}

function marks(runs: readonly Outcome[]): Html {
  const label = `Recent runs, oldest first: ${runs.map(({ text }) => text).join(", ") || "none"}`;
  const boxes = runs.map(
    ({ tone, text, mark }) => html`<i class="${tone}" title="${text}">${tone !== "good" && mark}</i>`,
  );
  return html`<span class="runs" role="img" aria-label="${label}">${boxes}</span>`;
}

/** Ids let the focus follow a job when its row moves. */
function idOf(name: string): string {
  return createHash("sha256").update(name).digest("hex").slice(0, 12);
}
