/** The check behind `GET /health` of `quorum-lock serve`: does a quorum of backends answer? */
import { inspectKeys, type KeyReport } from "../../admin/inspect.js";
import type { Locker } from "../../api/locker.js";
import { QuorumLocker } from "../../api/quorum-locker.js";
import { awaitConnections } from "../../locker/query/await-connections.js";
import { processSystem } from "../../locker/time/system.js";
import { orTimeout } from "../../locker/time/interruption.js";

/** Only ever read, so it doesn't matter if an application locks the same key. */
const PROBE_KEY = "quorum-lock-health";
/** Any host may call `/health`, and must not be able to flood the backends through it. */
const CACHE_MS = 1_000;
/** A quorum that takes longer counts as unreachable. */
const PROBE_TIMEOUT_MS = 3_000;

export function createHealthCheck(locker: Locker): () => Promise<boolean> {
  let probing: Promise<void> | undefined;
  let hasQuorum = false;
  let probedAtMs = -Infinity;

  async function probe(): Promise<void> {
    try {
      // `admin.inspect` would also read every permit and slot of that name.
      const core = QuorumLocker.coreOf(locker);
      await awaitConnections(core, "quorum");
      const [{ backends, quorum }] = (await inspectKeys(core, [PROBE_KEY])) as readonly [KeyReport];
      hasQuorum = backends.filter(({ kind }) => kind !== "fault").length >= quorum;
    } catch {
      // The locker is closed or misconfigured, so it cannot grant locks either.
      hasQuorum = false;
    }
    probedAtMs = performance.now();
    probing = undefined;
  }

  return async () => {
    if (performance.now() - probedAtMs >= CACHE_MS) probing ??= probe();
    const awaited = probing;
    if (awaited === undefined) return hasQuorum;

    await orTimeout(processSystem, PROBE_TIMEOUT_MS, awaited);
    const isTimedOut = probing === awaited;
    return hasQuorum && !isTimedOut;
  };
}
