/**
 * What a locker reports about a backend that fails. The property's planted bugs are in
 * `planted/health-bugs.ts`.
 */
import { expect, test } from "vitest";
import { createMetricsExporter } from "../../../../../src/integrations/prometheus.js";
import { expectedVotes } from "../../../../../src/operator/diagnosis/outage.js";
import { fc } from "../../../../tools/fast-check.js";
import { AILMENTS, makeAiling } from "../ailing-backend.js";
import { createStage, startedClient } from "../stage.js";

const LONG = { ttlMs: 600_000, maxValidityMs: 600_000 };
/** Long enough for every request to a hung server to fail. */
export const SETTLE_MS = 3_500;
const CALLS = ["lock", "checkReadiness", "wait", "extend", "inspect", "idle"] as const;

/** The client holds "mine", and a rival holds "theirs". The first backend is the one that fails. */
export async function setUp() {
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

export function itReportsHealthTruthfully(numRuns: number): void {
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
