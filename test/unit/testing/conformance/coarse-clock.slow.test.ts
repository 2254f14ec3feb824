/**
 * After a slow request, memcached's adapter is less sure of the time. The conformance suite must not blame it
 * for that.
 */
import { expect, test } from "vitest";
import { GRAIN_MS, readingOf, type ClockSample } from "../../../../src/backends/memcached/clock.js";
import { memory, type MemoryClock } from "../../../../src/backends/memory.js";
import type { Store } from "../../../../src/core/store/store.js";
import type { ConformanceCase } from "../../../../src/testing/conformance.js";
import { acquireCases } from "../../../../src/testing/conformance/acquire-cases.js";
import { expiryCases } from "../../../../src/testing/conformance/expiry-cases.js";
import { changed } from "../../../support/vitest/changed.js";
import { DEPLOYMENT, sessionsOf, virtualSetup } from "./virtual-context.js";

/**
 * The adapter takes this for a pause of the server. A longer stall can really make a lock expire later than
 * `lateByMs`.
 */
const STALL_MS = 1_500;
/** The later messages of a case only poll, or repeat a race. */
const MAX_MESSAGES = 24;

/**
 * Reads the time as the memcached adapter does. `travel` is awaited for the request and the reply of each
 * read.
 */
function withCoarseClock(store: Store<unknown>, clock: MemoryClock, travel: () => Promise<void>) {
  let last: ClockSample | undefined;
  return changed(store, {
    fast: undefined,
    async read(...args) {
      const [before, askedAt] = [last, clock.nowMs()];
      await travel();
      const seen = await store.read(...args);
      await travel();
      last = { uptime: Math.floor(seen.now.atLeastMs / 1_000), askedAt, answeredAt: clock.nowMs() };
      return { ...seen, now: readingOf(last, before) };
    },
  });
}

/** Runs a case whose n-th message stalls. Resolves to the failure's message, if any. */
async function runStalled(oneCase: ConformanceCase, n: number): Promise<string | void> {
  let messages = 0;
  const travel = async (): Promise<void> => (messages++ === n ? time.sleep(STALL_MS) : undefined);
  const { context, time } = virtualSetup(
    (clock, newIncarnation) => {
      const exact = memory({ clock, newIncarnation });
      return sessionsOf(
        {
          ...exact,
          capabilities: { ...exact.capabilities, lateByMs: 2 * GRAIN_MS, wakes: false },
          open: (deployment) => withCoarseClock(exact.open(deployment), clock, travel),
        },
        clock,
      );
    },
    { ...DEPLOYMENT, clockSkewMs: 120_000 },
  );
  return time.until(oneCase.run(context), { limitMs: 600_000 }).catch((error: Error) => error.message);
}

test.each([...acquireCases, ...expiryCases])(
  "a coarse clock passes whichever message stalls: $name",
  async (each) => {
    for (let n = 0; n < MAX_MESSAGES; n++) expect(await runStalled(each, n), `message ${n}`).toBeUndefined();
  },
);
