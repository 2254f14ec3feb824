/**
 * Fails each request in turn, as SQLite's tests do with I/O errors (https://sqlite.org/testing.html, section
 * 3.2). A short scenario is played once for every request that it sends, and for each way to fail it.
 */
import { describe, expect, test } from "vitest";
import { violationsOf } from "./properties.js";
import { report } from "./report.js";
import type { Fault, Scenario, ServerPlan, Step, TimedFault } from "./scenario.js";
import { majoritiesOf, play } from "./world/play.js";

const SERVERS: readonly ServerPlan[] = [{ kind: "scripted" }, { kind: "durable" }, { kind: "scripted" }];

/** Each strikes as the request is sent. */
const FAILURES = {
  "the request is lost": { fault: "lost requests" },
  "its reply is lost": { fault: "lost replies" },
  "it fails, and so do its repeats": { fault: "lost requests", isAimed: true, forMs: 1_000 },
  "its server loses its data": { fault: "data loss", isAimed: true },
  "its host is cut off for a second": { fault: "lost requests", forMs: 1_000 },
  "its host hears nothing for a second": { fault: "lost replies", forMs: 1_000 },
  "its host is cut off for longer than a lease": { fault: "partition", forMs: 15_000 },
  "its host hears nothing for several leases": { fault: "lost replies", forMs: 40_000 },
  "its host is paused for longer than a lease": { fault: "pause", forMs: 15_000 },
  "its host is killed": { fault: "kill" },
} satisfies Record<string, Fault>;

const a = { key: "a", keys: ["a"] };
const rival: Step = { call: "acquire", keys: a.keys, host: 2, afterMs: 500, waitMs: 0 };
/** The third server never hears of this host's locks, so they depend on both others. */
const onBareMajority: TimedFault = { fault: "lost requests", at: "call", servers: [2], forMs: 20_000 };
const raise: Step = { call: "raiseToken", key: a.key, aheadMs: 3_600_000, host: 3 };

const OPERATIONS = {
  "acquire and release": { steps: [{ call: "acquire", keys: a.keys, workMs: 100 }] },
  "extend to a longer TTL": {
    steps: [{ call: "acquire", keys: a.keys, ttlMs: 400, workMs: 200, extendToMs: 30_000 }],
  },
  renew: { steps: [{ call: "withLock", keys: a.keys, ttlMs: 3_000, workMs: 1_500 }] },
  "wait for a holder": {
    steps: [
      { call: "withLock", keys: a.keys, workMs: 100 },
      { call: "withLock", keys: a.keys, host: 2, afterMs: 60 },
    ],
  },
  "detach a long lock": {
    steps: [
      { call: "acquire", keys: a.keys, ttlMs: 60_000, workMs: 1_000, ending: "detach" },
      { ...rival, afterMs: 2_200, workMs: 1_500 },
    ],
  },
  "several keys": { steps: [{ call: "withLock", keys: ["a", "b"], workMs: 100 }] },
  "several keys, of which one is held": {
    steps: [
      { call: "withLock", keys: ["b"], workMs: 150 },
      { call: "withLock", keys: ["a", "b"], host: 2, afterMs: 60, ttlMs: 800, workMs: 100 },
    ],
  },
  "a nested call": { steps: [{ call: "withLock", keys: a.keys, workMs: 100, twist: "reenters" }] },
  semaphore: { steps: [{ call: "withPermit", workMs: 100 }] },
  "read lock": { steps: [{ call: "withRead", workMs: 100 }] },
  "a leader is asked to stop": { steps: [{ call: "runAsLeader", waitMs: 300, workMs: 1_000 }] },
  raiseToken: { steps: [raise, { call: "acquire", keys: a.keys, afterMs: 200 }] },
  forceRelease: {
    steps: [
      { call: "acquire", keys: a.keys, ttlMs: 5_000, ending: "abandon" },
      { call: "forceRelease", key: a.key, host: 2, afterMs: 200 },
    ],
  },
  "recovery from data loss": {
    steps: [
      {
        call: "acquire",
        keys: a.keys,
        ttlMs: 12_000,
        ending: "abandon",
        faults: [
          onBareMajority,
          { fault: "kill", at: "end", delayMs: 100 },
          { fault: "data loss", at: "end", servers: [0] },
        ],
      },
      { call: "withLock", keys: ["b"], host: 2, afterMs: 500, workMs: 6_000 },
    ],
  },
  "a callback that ends during a drain": {
    steps: [
      {
        call: "withLock",
        keys: a.keys,
        workMs: 100,
        faults: [{ fault: "drain", at: "grant", forMs: 20_000 }],
      },
    ],
  },
  "a callback that outlasts a drain": {
    steps: [
      {
        call: "withLock",
        keys: a.keys,
        workMs: 5_000,
        faults: [{ fault: "drain", at: "grant", forMs: 2_000 }],
      },
      { ...rival, afterMs: 3_000 },
    ],
  },
} satisfies Record<string, Omit<Scenario, "servers">>;

/** These send more requests, or take longer, so they only run at night. */
const LONG_OPERATIONS = {
  "write lock": { steps: [{ call: "withWrite", workMs: 100 }] },
  "the first lock on new servers": { setUp: 0, steps: [{ call: "acquire", keys: a.keys, workMs: 100 }] },
  bootstrap: { setUp: 0, steps: [{ call: "bootstrap" }, { call: "acquire", keys: a.keys, afterMs: 200 }] },
  changeServers: { setUp: 1, steps: [{ call: "changeServers", host: 3 }, rival] },
  "a wrong membership": {
    steps: [
      { call: "withLock", keys: a.keys, workMs: 1_000, faults: [onBareMajority] },
      { ...rival, wrongMembership: { keeps: 1, adds: 2 } },
    ],
  },
  quarantine: {
    steps: [
      { call: "withLock", keys: a.keys, workMs: 5_000, faults: [onBareMajority] },
      { call: "quarantine", server: 0, host: 3, afterMs: 200 },
      rival,
    ],
  },
  "list and inspect": {
    steps: [
      { call: "withLock", keys: a.keys, workMs: 500 },
      { call: "list", host: 2, afterMs: 100 },
      { call: "inspect", key: a.key, host: 2 },
    ],
  },
  "a host dies, and another takes its lock over": {
    steps: [
      { call: "withLock", keys: a.keys, workMs: 100, faults: [{ fault: "kill", at: "halfway" }] },
      { call: "withLock", keys: a.keys, host: 2, afterMs: 11_000, workMs: 100 },
    ],
  },
  "two hosts try one key at once": {
    steps: [
      { call: "withLock", keys: a.keys, waitMs: 0, workMs: 100 },
      { call: "withLock", keys: a.keys, host: 2, waitMs: 0, workMs: 100 },
    ],
  },
} satisfies Record<string, Omit<Scenario, "servers">>;

interface Thoroughness {
  readonly failures: readonly (keyof typeof FAILURES)[];
  /**
   * Every play ends by using each majority in turn, but the first one may repair what the others would have
   * missed. Default: the first majority changes from one request to the next.
   */
  readonly startsWithEachMajority?: boolean;
  readonly servers?: readonly ServerPlan[];
}

function itSurvivesEachFailedRequest(
  operations: Readonly<Record<string, Omit<Scenario, "servers">>>,
  { failures, startsWithEachMajority = false, servers = SERVERS }: Thoroughness,
): void {
  test.for(Object.entries(operations))("%s", async ([, operation]) => {
    const undisturbed = await check({ servers, ...operation });
    expect(undisturbed.calls.filter(({ outcome }) => outcome === "ok")).not.toEqual([]);

    for (let number = 1; number <= undisturbed.requests; number++) {
      const firstMajorities = startsWithEachMajority ? [...majoritiesOf(servers.length).keys()] : [number];
      for (const failure of failures) {
        for (const firstMajority of firstMajorities)
          await check({
            servers,
            ...operation,
            firstMajority,
            atRequest: { number, fault: FAILURES[failure] },
          });
      }
    }
  });
}

async function check(scenario: Scenario): ReturnType<typeof play> {
  const history = await play(scenario);
  const [violation] = violationsOf(history);
  if (violation !== undefined) throw new Error(report(history, violation.property, violation.what));
  return history;
}

itSurvivesEachFailedRequest(OPERATIONS, { failures: ["its reply is lost"] });

describe("with every failure", { tags: ["nightly"] }, () => {
  const failures = Object.keys(FAILURES) as (keyof typeof FAILURES)[];

  itSurvivesEachFailedRequest(OPERATIONS, { failures, startsWithEachMajority: true });
  itSurvivesEachFailedRequest(LONG_OPERATIONS, { failures });

  describe("without scripts, where each operation is a read and a write", () => {
    const server = { kind: "compare-and-swap" } as const;
    itSurvivesEachFailedRequest(OPERATIONS, { failures, servers: [server, server, server] });
  });
});
