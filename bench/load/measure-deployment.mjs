/** Benchmarks the user's own servers, which may be in production. */
import { randomBytes } from "node:crypto";
import { existsSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { printError } from "../../dist/operator/cli/output/terminal.js";
import { InvalidOptionError } from "../../dist/core/errors/errors.js";
import { openLocker } from "../../dist/lib/config/index.js";
import { rounded } from "../figures.mjs";
import { STOP_SIGNALS } from "../stop-with-npm.mjs";
import { applyLoad } from "./apply-load.mjs";
import { Durations, Recorder } from "./recorder.mjs";
import { planText, reportText } from "./report-text.mjs";
import { watchHost } from "./watch-host.mjs";

/**
 * A locker queues its own callers of a key. With only one, the servers would never have to keep two holders
 * apart.
 */
const LOCKERS = 4;
const SAMPLE_EVERY_MS = 20;

/** Prints the report, and sets the exit code. */
export async function measureDeployment({ backends, plan, json, svg }) {
  // npm runs scripts in the package's folder, but quorum-lock.yaml and other paths are relative to the
  // user's.
  process.chdir(process.env["INIT_CWD"] ?? ".");
  if (svg !== undefined && !existsSync(dirname(svg)))
    throw new InvalidOptionError("--svg", "a file in a folder that exists", svg);

  const report = await withLockers(backends, (lockers) => measure(lockers, plan));

  console.log(json ? JSON.stringify(report, undefined, 2) : reportText(report));
  process.exitCode = exitCodeOf(report);
  if (svg !== undefined) {
    await import("../../scripts/extras.mjs");
    const { waitChart } = await import("../../scripts/charts/wait-chart.mjs");
    writeFileSync(svg, waitChart(report, planText(plan)));
  }
}

async function withLockers(backends, use) {
  const lockers = [];
  try {
    console.error("Checking the servers");
    while (lockers.length < LOCKERS) lockers.push(await openLocker({ backends }));
    printWarnings(lockers);
    // This also opens every connection, so that the first calls don't wait for that.
    const [faults] = await Promise.all(lockers.map(requireQuorum));
    for (const fault of faults) printError(`${fault}; continuing with the other servers`);
    return await use(lockers);
  } finally {
    await Promise.all(lockers.map((locker) => locker.close()));
  }
}

/**
 * Rejects unless a quorum of the configured backends already grants locks, and otherwise resolves to the
 * others' faults. A first lock would set up new servers for these backends, and they would then refuse an
 * application that is configured with other ones.
 */
async function requireQuorum(locker) {
  const backends = await locker.admin.checkHealth();
  const errors = backends.flatMap(({ status }) => (status.kind === "fault" ? [status.error] : []));
  const faults = errors.map(({ message }) => message);
  const notReady = (why) => Object.assign(new Error([...faults, why].join("\n")), { code: "NOT_READY" });

  if (backends.some(({ capabilities }) => capabilities.inProcess))
    throw notReady("An in-process backend has no server to measure");
  const isRefused = errors.some(({ code }) => code === "BACKEND_METADATA_MISMATCH");
  const votes = backends.filter(({ status }) => status.reply?.kind === "in-service").length;
  if (!isRefused && votes >= locker.status().servers.quorum) return faults;
  throw notReady(
    "These servers aren't ready, and the benchmark never sets up servers. Check the URLs. " +
      "If the servers are new, run: node dist/bin/main.js init --backend URL ...",
  );
}

/** Prints each kind of warning once for each backend, rather than once for each locker. */
function printWarnings(lockers) {
  const printed = new Set();
  function printOnce({ code, backend, message }) {
    if (!printed.has(`${code} ${backend}`)) printError(message);
    printed.add(`${code} ${backend}`);
  }
  for (const locker of lockers) locker.on("warning", printOnce);
}

async function measure(lockers, plan) {
  const interrupted = interruption();
  const keyPrefix = `quorum-lock-bench:${randomBytes(4).toString("hex")}:`;
  console.error(`${planText(plan)}\nLock keys start with ${keyPrefix}`);

  const recorder = new Recorder();
  const servers = serverSampler(lockers);
  const startedAt = performance.now();
  const seconds = () => (performance.now() - startedAt) / 1_000;
  function printProgress() {
    const backlog =
      Math.floor(seconds()) * 1_000 > plan.durationMs ? "; finishing the calls that are still pending" : "";
    console.error(
      `  ${Math.round(seconds())}s: ${recorder.granted} granted, ${recorder.refused} refused${backlog}`,
    );
  }

  const timers = [setInterval(printProgress, 1_000), setInterval(servers.sample, SAMPLE_EVERY_MS)];
  const host = watchHost(plan.durationMs);
  await applyLoad(plan, { lockers, keyPrefix, recorder, interrupted });
  timers.forEach(clearInterval);

  const loadSeconds = rounded(Math.min(seconds(), plan.durationMs / 1_000));
  const { granted, grantedLate, refused, refusals, lost, overlaps, staleTokens, waits } = recorder;
  return {
    plan,
    keyPrefix,
    interrupted: interrupted.aborted,
    seconds: loadSeconds,
    granted,
    grantedLate,
    locksPerSecond: rounded((granted - grantedLate) / loadSeconds),
    waitMs: waits.percentiles(),
    refused,
    refusals,
    lost,
    overlaps,
    staleTokens,
    servers: servers.report(),
    host: host.report(granted),
  };
}

/** The handlers stay, because Ctrl-C can arrive twice: from the terminal, and again from npm. */
function interruption() {
  const controller = new AbortController();
  for (const name of STOP_SIGNALS) process.on(name, () => controller.abort());
  return controller.signal;
}

/**
 * Samples how long an operation takes on each server. A lock's votes wouldn't do: they omit replies after the
 * quorum's.
 */
function serverSampler(lockers) {
  const read = () => lockers.map((locker) => locker.status().backends);
  let latest = read();
  const durations = latest[0].map(() => new Durations());
  return {
    sample() {
      const previous = latest;
      latest = read();
      for (const [locker, backends] of latest.entries()) {
        for (const [i, { latencyMs }] of backends.entries()) {
          if (latencyMs !== undefined && latencyMs !== previous[locker][i].latencyMs)
            durations[i].add(latencyMs);
        }
      }
    },
    report: () =>
      latest[0].map(({ backend, state }, i) => ({
        backend,
        state,
        samples: durations[i].count,
        latencyMs: durations[i].percentiles(),
      })),
  };
}

function exitCodeOf({ overlaps, staleTokens, interrupted, granted }) {
  if (overlaps > 0 || staleTokens > 0) return 1;
  if (interrupted) return 130;
  return granted === 0 ? 1 : 0;
}
