/**
 * What a locker reports about a backend that fails. The property's planted bugs are in
 * `test/mutants/lists/health.ts`.
 */
import { describe, expect, test } from "vitest";
import { createMetricsExporter } from "../../../../../src/integrations/prometheus.js";
import { expectedVotes } from "../../../../../src/operator/diagnosis/outage.js";
import { fc } from "../../../../support/fast-check.js";
import { AILMENTS, makeAiling } from "../ailing-backend.js";
import { createStage, startedClient, wipe } from "../stage.js";

const LONG = { ttlMs: 600_000, maxValidityMs: 600_000 };
/** Long enough for every request to a hung server to fail. */
const SETTLE_MS = 3_500;
const CALLS = ["lock", "checkReadiness", "wait", "extend", "inspect", "idle"] as const;

/** The client holds "mine", and a rival holds "theirs". The first backend is the one that fails. */
async function setUp() {
  const stage = createStage();
  const rival = await startedClient(stage, LONG);
  await stage.wait(rival.locker.acquire("theirs", { keepAlive: false }));
  const server = makeAiling(stage, 0);
  const client = await startedClient(stage, LONG);
  const { locker } = client;
  const mine = await stage.wait(locker.acquire("mine", { keepAlive: false }));
  await stage.time.advance(10);

  let keys = 0;
  const calls = {
    lock: () => locker.withLock(`key-${++keys}`, () => stage.time.sleep(10)),
    checkReadiness: () => locker.checkReadiness(),
    wait: () => expect(locker.acquire("theirs", { waitMs: 50 })).rejects.toThrow("is held"),
    extend: () => mine.extend(),
    inspect: () => locker.admin.inspect("theirs"),
    idle: () => stage.time.sleep(6_000),
  };
  async function play(call: (typeof CALLS)[number]): Promise<void> {
    await stage.wait<unknown>(calls[call]());
    await stage.time.advance(SETTLE_MS);
  }
  return { ...client, stage, server, play, state: () => locker.status().backends[0]?.state };
}

function itReportsHealthTruthfully(numRuns: number): void {
  test("a backend that has ailed since its last failed vote is never voting or recovered, and one that votes again is", async () => {
    const phases = fc.record({
      ailment: fc.option(fc.constantFrom(...AILMENTS), { nil: undefined, freq: 3 }),
      calls: fc.array(fc.constantFrom(...CALLS), { minLength: 1, maxLength: 4 }),
    });

    const property = fc.asyncProperty(fc.array(phases, { minLength: 1, maxLength: 5 }), async (history) => {
      const { locker, server, play, state, events, heard } = await setUp();
      const exporter = createMetricsExporter(locker);
      const saysVoting = () => ({
        status: state() === "voting",
        metrics: exporter.text().includes('dlock_backend="b1",dlock_state="voting"} 1'),
        events: heard.findLast(({ name }) => name.startsWith("backend"))?.name !== "backendError",
      });

      // What the server has done to its votes since it was last healthy.
      let failure: "none" | "missed" | "refused" = "none";
      for (const { ailment, calls } of history) {
        server.ailment = ailment;
        for (const call of calls) {
          const recoveries = events("backendRecovered").length;
          await play(call);

          const needsGrant = call === "lock" || call === "checkReadiness";
          const answersReads = ailment !== "dead" && ailment !== "hung";
          const hasVoted = (call === "wait" && answersReads) || (call === "extend" && ailment === "full");
          if (ailment === undefined || (failure === "missed" && hasVoted)) failure = "none";
          else if (needsGrant && (ailment === "full" || ailment === "read-only")) failure = "refused";
          else if (failure !== "none") expect(events("backendRecovered")).toHaveLength(recoveries);
          else if (needsGrant) failure = "missed";

          if (failure === "none" && !needsGrant) continue;
          const votes = failure === "none";
          expect(saysVoting()).toEqual({ status: votes, metrics: votes, events: votes });
          if (needsGrant) expect(expectedVotes(locker)[0]?.error?.detail).toBe(ailment && `it is ${ailment}`);
        }
      }
    });
    await fc.assert(property, { numRuns });
  });
}

itReportsHealthTruthfully(25);
describe("in more histories", { tags: ["nightly"] }, () => itReportsHealthTruthfully(1_000));

test("leaving a wait queue is no sign of life", async () => {
  const { stage, locker, server, events } = await setUp();
  const abort = new AbortController();
  const waiting = locker.acquire("theirs", { signal: abort.signal });
  await stage.time.advance(1);
  server.ailment = "dead";
  await stage.wait(locker.admin.inspect("theirs"));

  abort.abort();
  await stage.error(waiting);
  await stage.time.advance(1);
  expect([events("backendError").length, events("backendRecovered").length]).toEqual([1, 0]);
});

test.for([
  ["a waiter", "dead", "wait"],
  ["a holder", "read-only", "extend"],
] as const)("%s sees a %s backend recover without taking a lock", async ([, ailment, call]) => {
  const { server, play, state } = await setUp();
  server.ailment = ailment;
  await play(call);
  expect(state()).toBe("faulty");

  server.ailment = undefined;
  await play(call);
  expect(state()).toBe("voting");
});

test.for([
  ["hung", 60_000],
  ["full", 900_000],
] as const)(
  "a backend that was %s and only answers reads is faulty for %i ms, and then unknown",
  async ([ailment, ms]) => {
    const { stage, server, play, state, events } = await setUp();
    server.ailment = ailment;
    await play("lock");
    server.ailment = undefined;
    await play("inspect");
    await stage.time.advance(ms - 2 * SETTLE_MS - 1_000);
    expect(state()).toBe("faulty");
    await stage.time.advance(2_000);
    expect(state()).toBe("unknown");

    server.ailment = "dead";
    await play("inspect");
    expect([state(), events("backendError").length]).toEqual(["faulty", 2]);
  },
);

test("a backend that is back isn't called unconnected while the others' quarantines end every attempt", async () => {
  const { stage, locker, links, server, play, state } = await setUp();
  server.ailment = "dead";
  await play("lock");
  wipe(stage, [1, 2]);
  links[0]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
  server.ailment = undefined;

  const abort = new AbortController();
  const waiting = locker.acquire("key", { waitMs: 60_000, signal: abort.signal });
  await stage.time.advance(SETTLE_MS);
  expect([state(), expectedVotes(locker)[0]?.error, server.granted.includes("key")]).toEqual([
    "unknown",
    undefined,
    false,
  ]);
  abort.abort();
  await stage.error(waiting);
});

test.for(["read-only", "full"] as const)(
  "a standby reports a %s backend for as long as that lasts",
  async (ailment) => {
    const { stage, locker, server, play, state, events } = await setUp();
    server.ailment = ailment;
    await play("lock");
    void locker.runAsLeader("theirs", {}, () => undefined);
    await stage.time.advance(20_000);
    expect([state(), events("backendRecovered")]).toEqual(["faulty", []]);

    server.ailment = undefined;
    const grants = server.granted.length;
    await stage.time.advance(7_000);
    expect(state()).toBe("voting");
    await stage.time.advance(20_000);
    expect(server.granted).toHaveLength(grants + 1);
  },
);

test("a hung backend that no call waits for isn't voting once its vote would be too late", async () => {
  const { stage, locker, links, state } = await setUp();
  links[0]?.hang();
  await stage.wait(locker.acquire("key"));
  await stage.time.advance(1_900);
  expect(state()).toBe("voting");
  await stage.time.advance(100);
  expect(state()).toBe("faulty");
});

test("an outage is reported again when its cause turns out to need an operator", async () => {
  const { server, play, events } = await setUp();
  for (const ailment of ["dead", "hung", "full", "dead", "full"] as const) {
    server.ailment = ailment;
    await play("lock");
  }
  expect(events("backendError").map(({ error }) => error.detail)).toEqual(["it is dead", "it is full"]);
  expect(events("warning").filter(({ code }) => code === "BACKEND_NOT_VOTING")).toHaveLength(2);
});
