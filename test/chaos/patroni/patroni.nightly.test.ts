/** Maintenance and failures of a real Patroni cluster behind HAProxy. Each test has its own cluster. */
import { mkdirSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import { describe, expect } from "vitest";
import { DEFAULTS } from "../../../src/core/options/limits.js";
import { figure, test as kitTest } from "../../support/kit.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import {
  PATRONI_SERVERS,
  startPatroniCluster,
  type PatroniCluster,
  type Replication,
} from "../../support/servers/patroni-cluster.js";
import { addToSummary } from "../../support/summary.js";
import { checkLock } from "../checkers/linearizability.js";
import type { Violation } from "../history.js";
import { bringPorcupine } from "../porcupine.js";
import { startSqlWriter } from "./sql-writer.js";
import { longestGapMs, startWorkload, UNRENEWED, type Outcome, type Workload } from "./workload.js";

interface Setup {
  readonly replication: Replication;
  readonly losslessFailover: boolean;
}

type Scenario = (cluster: PatroniCluster, workload: Workload) => Promise<void>;

interface Judged extends Outcome {
  /** The longest time in which plain SQL committed no write. */
  readonly outageMs: number;
  /** For each host, the longest time in which it got no lock on a free key. */
  readonly pausesMs: readonly number[];
  /** Those that Porcupine and our own checkers have found. */
  readonly violations: readonly Violation[];
}

const SYNCHRONOUS: Setup = { replication: "synchronous", losslessFailover: true };
const ASYNCHRONOUS: Setup = { replication: "asynchronous", losslessFailover: false };
const FALSE_PROMISE: Setup = { replication: "asynchronous", losslessFailover: true };

const MAX_EXTRA_PAUSE_MS = 3_000;
/**
 * A key that is first requested at the time of the fault, so that its grant is the most likely to be lost.
 */
const LATE_KEY = "late";

const porcupine = await bringPorcupine();
if ("missing" in porcupine) addToSummary("skipped", porcupine.missing);

const test = kitTest.extend<{ play: (setup: Setup, scenario: Scenario) => Promise<Judged> }>({
  play: ({ after }, use) =>
    use(async ({ replication, losslessFailover }, scenario) => {
      const name = `${scenario.name}-${replication}${losslessFailover ? "-lossless" : ""}`;
      const folder = resolve(".cache/chaos/patroni", name);
      rmSync(folder, { recursive: true, force: true });
      mkdirSync(folder, { recursive: true });

      const cluster = await startPatroniCluster(replication, after);
      const { url } = cluster.balancer;
      const urlFor = (): string => (losslessFailover ? `${url}?losslessFailover=true` : url);
      const workload = await startWorkload({ urlFor, folder }, after);
      const commitsMs = await startSqlWriter(url, after);
      await scenario(cluster, workload);
      const outcome = await workload.finish();

      const { history, grantsMs, lost } = outcome;
      const outageMs = longestGapMs(commitsMs);
      const pausesMs = grantsMs.map(longestGapMs);
      const pauses = pausesMs.map(Math.round).join(", ");
      figure(name, `outage ${Math.round(outageMs)} ms, pauses ${pauses} ms, ${lost.length} leases lost`);
      const independent = "missing" in porcupine ? [] : await porcupine(folder);
      return {
        ...outcome,
        outageMs,
        pausesMs,
        violations: [...independent, ...checkLock(history, true)],
      };
    }),
});

await describeWithAllServers(PATRONI_SERVERS, "Patroni", () => {
  describe("planned maintenance", () => {
    // It runs alone. The hosts of other tests would share its event loop, and their work would count as its
    // pause.
    test("with losslessFailover, a switchover loses no lease, and adds little to the outage", async ({
      play,
    }) => {
      const { violations, lost, quarantines, outageMs, pausesMs } = await play(
        SYNCHRONOUS,
        switchOverAndBack,
      );

      expect({ violations, lost, quarantines }).toEqual({ violations: [], lost: [], quarantines: 0 });
      expect(Math.max(...pausesMs)).toBeLessThanOrEqual(outageMs + MAX_EXTRA_PAUSE_MS);
    });

    test.concurrent("a switchover to an asynchronous standby pauses locking, but holders keep their leases", async ({
      play,
    }) => {
      const { violations, lost, pausesMs } = await play(ASYNCHRONOUS, switchOver);

      expect({ violations, lost }).toEqual({ violations: [], lost: [] });
      expect(Math.min(...pausesMs)).toBeGreaterThan(DEFAULTS.maxValidityMs);
    });

    test.concurrent("a restart of HAProxy starts no quarantine", async ({ play }) => {
      const { violations, lost, quarantines } = await play(ASYNCHRONOUS, restartBalancer);

      expect({ violations, lost, quarantines }).toEqual({ violations: [], lost: [], quarantines: 0 });
    });
  });

  describe.for([SYNCHRONOUS, ASYNCHRONOUS])(
    "with $replication replication, a lock has one holder and no run repeats",
    (setup) => {
      test.concurrent("when PostgreSQL crashes", async ({ play }) => {
        expect((await play(setup, crashPostgres)).violations).toEqual([]);
      });

      test.concurrent.for([
        ["when the primary's host dies", crashHost],
        ["when only clients can reach the primary", isolatePrimary],
      ] as const)("%s", async ([, scenario], { play }) => {
        const { violations, quarantines } = await play(setup, scenario);

        expect(violations).toEqual([]);
        expect(quarantines > 0, "there was a quarantine").toBe(!setup.losslessFailover);
      });
    },
  );

  describe("a forced failover to a standby that has missed a grant", () => {
    test.concurrent("gives the lock one holder by default", async ({ play }) => {
      expect((await play(ASYNCHRONOUS, promoteLaggingStandby)).violations).toEqual([]);
    });

    test
      .skipIf("missing" in porcupine)
      .concurrent(
        "breaks the promise of losslessFailover, and Porcupine rejects the history",
        async ({ play }) => {
          const { violations } = await play(FALSE_PROMISE, promoteLaggingStandby);

          // Porcupine's other verdict, "Unknown", only means that it ran out of time.
          const what: unknown = expect.stringMatching(`^lock ${LATE_KEY}: .*Illegal`);
          expect(violations).toContainEqual({ checker: "porcupine", what });
        },
      );
  });
});

async function switchOver(cluster: PatroniCluster): Promise<void> {
  const { primary, standby } = await cluster.untilHealthy();
  const response = await primary.call("/switchover", { leader: primary.name, candidate: standby.name });
  expect(response.status, await response.text()).toBe(200);
  await cluster.untilPrimary(standby);
}

/** As when both hosts are patched in turn. */
async function switchOverAndBack(cluster: PatroniCluster, workload: Workload): Promise<void> {
  for (let times = 0; times < 2; times++) {
    await switchOver(cluster);
    await workload.untilWorking();
  }
}

/** Until its first health checks, HAProxy sends every other connection to the standby. */
async function restartBalancer(cluster: PatroniCluster, workload: Workload): Promise<void> {
  for (let times = 0; times < 5; times++) {
    await cluster.balancer.restart("kept");
    await cluster.untilHealthy();
    await workload.untilWorking();
  }
}

async function crashPostgres(cluster: PatroniCluster, workload: Workload): Promise<void> {
  const { primary } = await cluster.untilHealthy();
  workload.contendFor(LATE_KEY, UNRENEWED);
  await workload.untilGranted(LATE_KEY, 1);
  await primary.killPostgres();
  await workload.untilGranted(LATE_KEY, 2);
}

async function crashHost(cluster: PatroniCluster, workload: Workload): Promise<void> {
  const { primary, standby } = await cluster.untilHealthy();
  workload.contendFor(LATE_KEY, UNRENEWED);
  await workload.untilGranted(LATE_KEY, 1);
  await primary.kill();
  await cluster.untilPrimary(standby);

  await primary.restart();
  await workload.untilGranted(LATE_KEY, 2);
}

/** Until Patroni demotes it, the primary accepts writes that the standby will never get. */
async function isolatePrimary(cluster: PatroniCluster, workload: Workload): Promise<void> {
  const { primary, standby } = await cluster.untilHealthy();
  const links = [...Object.values(primary.links), standby.links.api, standby.links.replication];
  for (const link of links) link.cut();
  workload.contendFor(LATE_KEY, UNRENEWED);
  await cluster.untilPrimary(standby);

  for (const link of links) link.heal();
  await workload.untilGranted(LATE_KEY, 2);
}

async function promoteLaggingStandby(cluster: PatroniCluster, workload: Workload): Promise<void> {
  const { primary, standby } = await cluster.untilHealthy();
  await primary.links.replication.close();
  // The standby misses a run too.
  await workload.untilWorking();
  workload.contendFor(LATE_KEY, UNRENEWED);
  await workload.untilGranted(LATE_KEY, 1);

  const response = await primary.call("/failover", { candidate: standby.name });
  expect(response.status, await response.text()).toBe(200);
  await cluster.untilPrimary(standby);
  await workload.untilGranted(LATE_KEY, 2);
}
