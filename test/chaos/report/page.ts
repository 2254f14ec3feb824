/** The text of the fault report. It has no timings, because those would describe the machine. */
import { cpus } from "node:os";
import type { Verdict } from "../verdict.js";
import { MAX_VALIDITY_MS } from "../stage.js";
import { CONTROL_TTL_MS, type ControlResult } from "./control.js";

export interface SetupResult {
  readonly name: string;
  /** The options that repeat it. */
  readonly words: string;
  /** Undefined if it couldn't run. */
  readonly verdict: Verdict | undefined;
}

export interface Report {
  readonly setups: readonly SetupResult[];
  readonly redlock: ControlResult;
  readonly ours: ControlResult;
  readonly redlockVersion: string;
}

const PASSED = "no violation";

export function hasPassed({ setups, redlock, ours }: Report): boolean {
  const isCaught = foundBy(redlock, "lock") > 0 && foundBy(redlock, "porcupine") > 0;
  return (
    isCaught && ours.violations.length === 0 && setups.every(({ verdict }) => resultOf(verdict) === PASSED)
  );
}

export function reportPage(report: Report): string {
  const { setups, redlock, ours, redlockVersion } = report;
  const versions = new Set(
    setups.flatMap(({ verdict }) => verdict?.phases.flatMap((each) => each.versions.map(productOf)) ?? []),
  );
  const overlaps = setups.reduce((sum, { verdict }) => sum + (verdict?.overlapsOutside ?? 0), 0);
  const summary = hasPassed(report)
    ? "No setup violated a guarantee, and both checkers caught the control."
    : "This run has failed. The tables say where.";

  return `<!-- \`npm run fault-report\` writes this page. Edit test/chaos/report/page.ts instead. -->

# Fault report

**${summary}** This is our own test, on one machine, and not an independent audit. To repeat it, you need a quarter of an hour, Linux, Go and [the servers](../../CONTRIBUTING.md#servers):

\`\`\`sh
npm ci && npm run fault-report
\`\`\`

## Results

Four client processes contend for locks, permits and leadership while real servers and the clients fail. Holders of plain locks make guarded writes to PostgreSQL and Redis without checking their leases, so some writes are stale on purpose. \`maxValidityMs\` is ${count(MAX_VALIDITY_MS)}, so that many quarantines fit into a run.

${table(["setup", "faults", "grants", "writes accepted", "stale writes rejected", "checkers", "result"], setups.map(resultRow))}

Wrong server clocks break an [assumption](assumptions.md#assumptions) of the lock, so that setup only has to keep its tokens and writes in order. ${count(overlaps)} of its grants overlapped an earlier lease.

## The checkers

Every client records its history. [Our checkers](../../test/chaos/checkers) and [Porcupine](https://github.com/anishathalye/porcupine), with [our model](../../test/chaos/porcupine/main.go), each verify that:

- no two leases on a key overlap, and tokens increase;
- the guards rejected exactly the stale writes.

Ours also verify that no reader overlaps a writer, and that an expired lease aborts its signal in time.

## The control

A checker that can't fail proves nothing. So one client takes a lock for ${CONTROL_TTL_MS / 1_000} seconds on three Redis servers, two of the servers are killed and restart empty, and a second client asks for the same lock.

${table(
  ["library", "restarts", "grants", "overlaps found by our checker", "by Porcupine"],
  [controlRow(`redlock ${redlockVersion}`, redlock), controlRow("quorum-lock", ours)],
)}

This is a known limit of [Redlock](redlock.md), not a bug in that library: the algorithm needs servers that keep their data, or that stay down for a TTL. redlock has no fencing tokens, so the control makes no guarded writes.

## The faults

A fault that hits several servers counts once for each. To repeat one setup, pass its options to \`npm run chaos --\`. The seed fixes the random choices, but not the timing, so your counts will differ.

${table(["setup", "faults", "options"], setups.map(faultRow))}

## Limits

All processes share one host's clocks, and a killed server's disk keeps what was written to it. A setup with a durable server never loses all its data at once, because that would break an [assumption](assumptions.md#assumptions). Each backend is a single server, and SQLite isn't included. [Other tests](testing.md#chaos) cover failovers within a cluster.

This run is from ${new Date().toISOString().slice(0, 10)}, on ${cpus().length} cores with Node ${process.versions.node}. Its servers were ${[...versions].join(", ")}.
`;
}

/** A run without grants, faults or writes would have no violation either. */
function resultOf(verdict: Verdict | undefined): string {
  if (verdict === undefined || verdict.skipped.length > 0) return "**did not run**";
  const { violations, handovers, faultsInAll, writes } = verdict;
  if (violations.length > 0) return `**violations: ${count(violations.length)}**`;
  return Math.min(handovers, faultsInAll, writes.accepted) === 0 ? "**too little happened**" : PASSED;
}

/** A version begins with the name of its kind of backend, which isn't always the product's. */
function productOf(version: string): string {
  return version.replace(/^redis-\w+/, "redis").replace(/^mysql/, "mariadb");
}

function resultRow({ name, verdict }: SetupResult): readonly string[] {
  if (verdict === undefined) return [name, "", "", "", "", "", resultOf(verdict)];
  const { faultsInAll, holds, writes } = verdict;
  const counts = [faultsInAll, holds, writes.accepted, writes.stale].map(count);
  return [name, ...counts, "ours, Porcupine", resultOf(verdict)];
}

function faultRow({ name, words, verdict }: SetupResult): readonly string[] {
  const struck = Object.entries(verdict?.faults ?? {}).filter(([, times]) => times > 0);
  const faults = struck.sort().map(([fault, times]) => `${fault} (${times})`);
  return [name, faults.join("; "), `\`${words}\``];
}

function controlRow(name: string, result: ControlResult): readonly string[] {
  const { restarts, grants } = result;
  return [name, ...[restarts, grants, foundBy(result, "lock"), foundBy(result, "porcupine")].map(count)];
}

function foundBy({ violations }: ControlResult, checker: string): number {
  return violations.filter((each) => each.checker === checker).length;
}

function table(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  return [titles, titles.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}

function count(number: number): string {
  return number.toLocaleString("en-US");
}
