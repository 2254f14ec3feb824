/** On a slow host, the conformance suite neither blames a correct backend nor excuses a broken one. */
import { expect, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { conformanceCases, missingNeeds, type ConformanceCase } from "../../../../src/testing/conformance.js";
import { brokenBackend, FAULTS } from "./broken-backends.js";
import { DEPLOYMENT, sessionsOf, virtualSetup, type MakeBackend } from "./virtual-context.js";

/** Longer than a short TTL, a reservation and the longest attempt. */
const STALL_MS = 4_500;
/** The later requests of a case only poll, or repeat a race. */
const MAX_REQUESTS = 40;

const correct: MakeBackend = (clock, newIncarnation) => sessionsOf(memory({ clock, newIncarnation }), clock);

/** Runs a case whose n-th request is sent `delayMs(n)` late. */
async function runDelayed(oneCase: ConformanceCase, make: MakeBackend, delayMs: (n: number) => number) {
  const { context, time } = virtualSetup(make, { ...DEPLOYMENT, clockSkewMs: 120_000 });
  const outcome = { requests: 0, repeats: 0, failure: "" };
  const late = <T>(send: () => T | Promise<T>): Promise<T> =>
    time.sleep(delayMs(outcome.requests++)).then(send);
  const delayed = (session: BackendSession): BackendSession =>
    new Proxy(session, {
      get(_, name) {
        const method = (Reflect.get(session, name) as ((...args: unknown[]) => unknown) | undefined)?.bind(
          session,
        );
        if (method === undefined || name === "watch") return method;
        return (...args: unknown[]) => late(() => method(...args));
      },
    });

  const running = oneCase.run({
    ...context,
    open: async (overrides) => delayed(await context.open(overrides)),
    onRepeat: () => outcome.repeats++,
  });
  await time.until(running, { limitMs: 600_000 }).catch((error: Error) => (outcome.failure = error.message));
  return outcome;
}

function caseWith(words: string): ConformanceCase {
  return conformanceCases.find(({ name }) => name.includes(words)) ?? expect.fail("no such case");
}

const applicable = conformanceCases.filter(
  (each) => missingNeeds(each, virtualSetup(correct).context).length === 0,
);

test.each(applicable)("a correct backend passes whichever request stalls: $name", async (each) => {
  const { requests } = await runDelayed(each, correct, () => 0);
  for (let stalled = 0; stalled < Math.min(requests, MAX_REQUESTS); stalled++) {
    const { failure } = await runDelayed(each, correct, (n) => (n === stalled ? STALL_MS : 0));
    expect(failure, `${each.name}, request ${stalled}`).toBe("");
  }
});

test("an occasional double grant fails without a repeat, however slow the host is", async () => {
  const broken = brokenBackend(FAULTS["grants every fifth key twice"] ?? expect.fail("no such fault"));
  expect(await runDelayed(caseWith("each of many races"), broken, () => 1_000)).toMatchObject({
    failure: expect.stringContaining("the number of grants"),
    repeats: 0,
  });
});

test("a rejected acquire that lengthens the lock fails, however slow the host is", async () => {
  const broken = brokenBackend(
    FAULTS["lengthens the lock to a rival's longer TTL"] ?? expect.fail("no such fault"),
  );
  const { failure } = await runDelayed(caseWith("a rejected acquire changes nothing"), broken, () => 1_000);
  expect(failure).toMatch(/^the lock's remaining time/);
});

test("a check that fails within its time limit is not repeated", async () => {
  const broken = brokenBackend(FAULTS["grants a lock that another has"] ?? expect.fail("no such fault"));
  expect(await runDelayed(caseWith("recreates a missing lock"), broken, () => 10)).toMatchObject({
    failure: expect.stringMatching(/^the reply to another is "granted"/),
    repeats: 0,
  });
});

test("a case that never meets its time limit reports each repeat, and then fails", async () => {
  expect(await runDelayed(caseWith("recreates a missing lock"), correct, () => 200)).toMatchObject({
    failure: expect.stringMatching(/^a check that is valid for \d+ ms/),
    repeats: 9,
  });
});
