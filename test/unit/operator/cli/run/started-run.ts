/** A run of `quorum-lock run --min-hold` on the key "k", and a second host that finds that key held. */
import { internalsOf } from "../../../../../src/core/locker/internals.js";
import { resolveAcquire } from "../../../../../src/core/options/calls.js";
import { resolveOptions } from "../../../../../src/core/options/locker.js";
import { runIdOf } from "../../../../../src/core/protocol/owner.js";
import { findFailedRun } from "../../../../../src/operator/cli/run/failed-run.js";
import { RecordedRun } from "../../../../../src/operator/cli/run/recorded-run.js";
import { openSession } from "../../../../../src/core/session/session.js";
import type { Backend, BackendSession } from "../../../../../src/core/store/backend.js";
import type { Locker } from "../../../../../src/index.js";
import { createStage, startedClient, type Stage } from "../../../core/locker/stage.js";

export const RUN_OPTIONS = { ttlMs: 5_000, maxValidityMs: 30_000 };

export function runOn(locker: Locker, { minHoldMs = 600_000, ttlMs = RUN_OPTIONS.ttlMs } = {}): RecordedRun {
  const { engine } = internalsOf(locker);
  const options = resolveAcquire({ waitMs: 0, ttlMs }, engine.resolved, "callback");
  return new RecordedRun(engine, "k", { ...options, minHoldMs });
}

export async function startedRun(times?: Parameters<typeof runOn>[1], { restartsTtls = false } = {}) {
  const stage = createStage();
  for (const { capabilities } of stage.memoryBackends) Object.assign(capabilities, { restartsTtls });
  const { locker, links } = await startedClient(stage, RUN_OPTIONS);
  const late = await startedClient(stage, RUN_OPTIONS);
  const run = runOn(locker, times);
  const held = await stage.wait(run.start());

  const find = (signal = new AbortController().signal) =>
    findFailedRun(internalsOf(late.locker).engine, "k", signal);
  const looksFailed = async (): Promise<boolean> => (await stage.wait(find())) !== undefined;
  const kill = (): void => links.forEach((link) => link.kill());
  return { stage, links, late, run, held, find, looksFailed, kill };
}

export async function recordKeyOn(stage: Stage): Promise<string> {
  return `quorum-lock#run-${runIdOf((await stage.owners("k"))[0] ?? "")}`;
}

/** A session with the settings of a run, so that it may write. */
export function sessionOn({ memoryBackends }: Stage, server: number): BackendSession {
  const { deployment } = resolveOptions({ backends: memoryBackends, ...RUN_OPTIONS });
  return openSession(memoryBackends[server] as Backend, deployment);
}
