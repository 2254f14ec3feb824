/** The environment of conformance cases in virtual time, for any backend with a virtual clock. */
import { openSession } from "../../../../src/core/session/session.js";
import type { Backend, BackendSession, Deployment } from "../../../../src/core/store/backend.js";
import type { MemoryClock } from "../../../../src/backends/memory.js";
import { quarantineMs } from "../../../../src/core/protocol/validity.js";
import { createVirtualTime, type VirtualTime } from "../../../../src/testing/virtual-time.js";
import type { ConformanceContext } from "../../../../src/testing/conformance.js";
import type { ConformanceSetup } from "./run-conformance.js";

const MAX_VALIDITY_MS = 60_000;
const CLOCK_SKEW_MS = 1_000;

export const DEPLOYMENT: Deployment = {
  list: { id: "test", servers: ["a", "b", "c"], durable: 0, quorum: 2 },
  maxValidityMs: MAX_VALIDITY_MS,
  clockSkewMs: CLOCK_SKEW_MS,
  quarantineMs: quarantineMs({
    maxValidityMs: MAX_VALIDITY_MS,
    clockSkewMs: CLOCK_SKEW_MS,
    driftPpm: 5_000,
    lateByMs: 0,
  }),
  tokenRetentionMs: 86_400_000,
  restartGuard: "on",
};

/** The sessions of a backend that can be restarted. */
export interface Restartable extends Omit<Backend, "open"> {
  open(deployment: Deployment): BackendSession;
  readonly backend?: Backend;
  restart(memoryIs: "lost" | "kept"): void;
}

/** `clock`: the sessions measure by it how long they have held a lock. */
export function sessionsOf(backend: Backend & Pick<Restartable, "restart">, clock: MemoryClock): Restartable {
  const monotonicMs = (): number => clock.nowMs();
  return { ...backend, backend, open: (deployment) => openSession(backend, deployment, { monotonicMs }) };
}

/** `incarnation` returns a new name at each call. */
export type MakeBackend = (clock: MemoryClock, incarnation: () => string) => Restartable;

/** More virtual time than any case needs. */
const MAX_CASE_MS = 600_000;

/** A new backend in new virtual time. */
export function virtualSetup(
  make: MakeBackend,
  deployment = DEPLOYMENT,
): ConformanceSetup & { readonly time: VirtualTime } {
  const time = createVirtualTime({ seed: 1, drain: () => new Promise((done) => void setImmediate(done)) });
  let made = 0;
  const fresh = (what: string): string => `${what}-${++made}`;
  const backend = make(time.backendClock(), () => fresh("memory"));
  const client = time.process();
  const restart = async (memoryIs: "lost" | "kept"): Promise<void> => {
    await time.sleep(5);
    backend.restart(memoryIs);
  };
  const context: ConformanceContext = {
    backend: backend.backend,
    capabilities: backend.capabilities,
    deployment,
    toleranceMs: 0,
    restart: { lost: () => restart("lost"), kept: () => restart("kept") },
    open: (overrides = {}) => backend.open({ ...deployment, ...overrides }),
    freshKey: () => fresh("key"),
    proposal: () => client.propose(),
    nowMs: () => client.now(),
    waitMs: (ms) => time.sleep(ms),
    onRepeat(_, reason) {
      throw new Error(`no host is slow in virtual time, but ${reason}`);
    },
  };
  return { time, context, drive: (running) => time.until(running, { limitMs: MAX_CASE_MS }) };
}
