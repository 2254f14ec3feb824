/**
 * Kills, freezes and isolates the leader of a cluster under a workload, and prints a report. `play.mjs`
 * starts it.
 */
import type { Kit } from "../../support/kit.js";
import { checkLock } from "../checkers/linearizability.js";
import type { History } from "../history.js";
import { longestGapMs, startWorkload, UNRENEWED } from "../patroni/workload.js";
import { startCluster } from "./cluster.js";
import type { Fault, Plan, Report } from "./play.mjs";

/** From the start of a fault until its end. */
interface Period {
  readonly fault: Fault;
  readonly fromMs: number;
  readonly toMs: number;
  readonly outageMs: number;
}

/**
 * These keys are first requested during a fault, so their grants are the most likely to be lost. Their leases
 * just expire.
 */
const LATE_KEY_PREFIX = "late-";

const closes: (() => unknown)[] = [];
try {
  const report = await play(JSON.parse(process.argv[2] ?? "") as Plan, (close) => void closes.push(close));
  console.log(JSON.stringify(report));
} finally {
  for (const close of closes.toReversed()) await close();
}
// A driver may keep retrying the calls that were abandoned.
process.exit();

async function play({ server, faults, folder }: Plan, after: Kit["after"]): Promise<Report> {
  const cluster = await startCluster(server, folder, after);
  await cluster.untilHealthy();
  const workload = await startWorkload({ urlFor: cluster.urlFor, folder }, after);

  const periods: Period[] = [];
  for (const fault of faults) {
    const leader = await cluster.untilHealthy();
    await workload.untilWorking();

    const fromMs = performance.now();
    const repair = await leader.suffer(fault);
    const lateKey = `${LATE_KEY_PREFIX}${periods.length}`;
    workload.contendFor(lateKey, UNRENEWED);

    // Everything must work again while the fault still lasts.
    const outageMs = (await cluster.untilCommittingWithout(leader)) - fromMs;
    await Promise.all([
      workload.untilWorking(),
      workload.untilRenewed(),
      workload.untilHandedOver(),
      workload.untilGranted(lateKey, 1),
    ]);
    periods.push({ fault, fromMs, toMs: performance.now(), outageMs });
    await repair();
  }

  await cluster.untilHealthy();
  const { history, grantsMs, quarantines } = await workload.finish();
  return {
    violations: checkLock(history, true),
    lost: lossesOf(history, periods),
    quarantines,
    pauses: periods.map((period) => ({
      fault: period.fault,
      outageMs: period.outageMs,
      oursMs: grantsMs.map((timesMs) => pauseMs(timesMs, period)),
    })),
  };
}

function lossesOf({ leases }: History, periods: readonly Period[]): Report["lost"] {
  return leases.flatMap(({ key, signal }) => {
    if (signal === undefined || key.startsWith(LATE_KEY_PREFIX)) return [];
    const during = periods.find(({ fromMs, toMs }) => fromMs <= signal.atMs && signal.atMs <= toMs);
    return [{ key, reason: signal.reason, fault: during?.fault, outageMs: during?.outageMs ?? 0 }];
  });
}

/** The longest time in the period without a grant. */
function pauseMs(grantsMs: readonly number[], { fromMs, toMs }: Period): number {
  return longestGapMs([fromMs, ...grantsMs.filter((atMs) => atMs > fromMs && atMs < toMs), toMs]);
}
