/**
 * Lists locked keys by merging the listings of all backends, and then inspecting each key on all of them.
 *
 * A held lock is on a quorum of q backends. So the result includes every held lock if `n - q + 1` backends
 * that have lost no data list all of their keys.
 */
import type { PeekReply } from "../store/backend.js";
import { BackendError } from "../errors/errors.js";
import type { ResolvedList } from "../options/calls.js";
import type { LockerContext } from "../locker/context.js";
import { awaitConnections } from "../locker/query/await-connections.js";
import { keysOn, PAGE_SIZE, portionsOf, queryStatusOf, type Answer } from "../locker/query/query.js";
import { isRecordKey } from "../protocol/job-state.js";
import { inspectKeys, type KeyReport } from "./inspect.js";
import type { Endpoint } from "../locker/endpoint/endpoint.js";

/** How one backend contributed to a listing. */
export type ListedBackend =
  | {
      readonly backend: string;
      /**
       * - "listed": complete, and the backend lost no data during the listing.
       * - "quarantined": complete, but the backend is or was quarantined, so it may have lost locks.
       * - "blank": complete, but the backend has no lock data. It is new, or has lost all of its data.
       * - "unfinished": not complete yet.
       */
      readonly outcome: "listed" | "quarantined" | "blank" | "unfinished";
    }
  | {
      readonly backend: string;
      /** The backend can't list keys, didn't respond, or is set up for other backends. */
      readonly outcome: "fault";
      readonly error: BackendError;
    };

/** How complete a listing is. */
export interface ListCoverage {
  readonly backends: readonly ListedBackend[];
  /** The number of reported keys. */
  readonly keys: number;
  /** True if the listing stopped at `limit`. */
  readonly truncated: boolean;
  /** True if every lock that was held throughout the listing was reported. */
  readonly complete: boolean;
}

/**
 * The keys that are locked on any backend, in no particular order and without duplicates. Can be iterated
 * once.
 */
export interface KeyListing extends AsyncIterable<KeyReport> {
  /** How complete the listing is so far. The value is final once the iteration has ended. */
  readonly coverage: ListCoverage;
}

interface Listed {
  readonly endpoint: Endpoint;
  readonly pages: AsyncGenerator<readonly string[], void, undefined>;
  /** Its incarnation when the listing began. Undefined unless it was voting. */
  incarnation?: string | undefined;
  outcome: "listed" | "quarantined" | "blank" | "unfinished";
  error?: BackendError | undefined;
}

/** Sends no requests until it is iterated. The iteration rejects with `CLOSED` or `ABORTED`. @internal */
export function listKeys(context: LockerContext, { prefix, limit, signal }: ResolvedList): KeyListing {
  const { endpoints, quorum } = context;
  const parts = endpoints.map((endpoint): Listed => ({
    endpoint,
    pages: keysOn(context, endpoint, prefix),
    outcome: "unfinished",
  }));
  // Each step takes a round trip. A whole page is only a few requests, unless a store needs one for each key.
  const keysPerStep = endpoints.every(({ maxPeekedKeys }) => maxPeekedKeys > 1) ? PAGE_SIZE : undefined;
  const silent = new Map<Endpoint, BackendError>();
  const seen = new Set<string>();
  let keys = 0;
  let truncated = false;
  let ended = false;

  /**
   * Each step is queued separately, so neither a long listing nor a slow consumer holds up other reports.
   */
  function queued<T>(step: () => Promise<T>): Promise<T> {
    return context.readQueue.report({ key: `${prefix}*`, signal }, silent, () => {
      noteSilent();
      return step();
    });
  }

  function noteSilent(): void {
    for (const part of parts) part.error ??= silent.get(part.endpoint);
  }

  async function nextPage(part: Listed): Promise<readonly string[]> {
    if (!isOpen(part)) return [];
    try {
      const page = await part.pages.next();
      if (page.done === true) part.outcome = part.incarnation === undefined ? "quarantined" : "listed";
      return page.value ?? [];
    } catch (error) {
      if (!(error instanceof BackendError)) throw error;
      part.error = error;
      return [];
    }
  }

  function firstSeen(pages: readonly (readonly string[])[]): readonly string[] {
    const fresh: string[] = [];
    for (const page of pages) {
      for (const key of page) {
        // The report of a minimum hold says what its record shows.
        if (!seen.has(key) && !isRecordKey(key)) fresh.push(key);
        seen.add(key);
      }
    }
    return fresh;
  }

  async function* reports(): AsyncGenerator<KeyReport, void, undefined> {
    await awaitConnections(context, "quorum", signal);
    await queued(noteIncarnations);

    while (parts.some(isOpen)) {
      const pages = await queued(() => Promise.all(parts.map(nextPage)));
      for (const some of portionsOf(firstSeen(pages), keysPerStep)) {
        const found = await queued(() => inspectKeys(context, some, silent));
        noteSilent();
        for (const report of found) {
          // The lock has expired or been released since the backend listed it.
          if (report.state === "free") continue;
          if (keys >= limit) {
            truncated = true;
            return;
          }
          keys++;
          yield report;
        }
      }
    }

    await queued(compareIncarnations);
    ended = true;
  }

  async function noteIncarnations(): Promise<void> {
    const open = parts.filter(isOpen);
    const asked = open.map(({ endpoint }) => endpoint);
    const before = await queryStatusOf(context, asked);
    for (const [i, part] of open.entries()) {
      const status = before[i];
      part.incarnation = incarnationOf(status);
      if (status?.kind === "fault") silent.set(part.endpoint, status.error);
    }
    noteSilent();
  }

  /** A backend that lost data during the listing may have returned an incomplete list. */
  async function compareIncarnations(): Promise<void> {
    const completed = parts.filter(({ error }) => error === undefined);
    const asked = completed.map(({ endpoint }) => endpoint);
    const after = await queryStatusOf(context, asked);
    for (const [i, part] of completed.entries()) {
      const status = after[i];
      if (status?.kind === "fault") part.error = status.error;
      else if (status?.reply.kind === "blank") part.outcome = "blank";
      else if (incarnationOf(status) !== part.incarnation) part.outcome = "quarantined";
    }
  }

  const iterator = reports();
  return {
    [Symbol.asyncIterator]: () => iterator,
    get coverage(): ListCoverage {
      const backends = parts.map(({ endpoint, outcome, error }): ListedBackend => {
        const backend = endpoint.backend.name;
        return error === undefined ? { backend, outcome } : { backend, outcome: "fault", error };
      });
      const listed = backends.filter(({ outcome }) => outcome === "listed").length;
      return {
        backends,
        keys,
        truncated,
        complete: ended && listed >= endpoints.length - quorum + 1,
      };
    },
  };
}

function isOpen({ outcome, error }: Listed): boolean {
  return outcome === "unfinished" && error === undefined;
}

/** The incarnation of a voting backend. */
function incarnationOf(status: Answer<PeekReply> | undefined): string | undefined {
  if (status?.kind !== "reply" || status.reply.kind !== "in-service") return undefined;
  return status.reply.identity.incarnation;
}
