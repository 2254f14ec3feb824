/**
 * Keeps the dashboard from blaming a server for its own load. A health check that queues behind the listing of 10,000
 * locks measures hundreds of milliseconds on an idle server. Queueing only ever adds time, so the shortest of the recent
 * round trips is the server's own.
 */
import type { BackendHealth } from "../../core/admin/check-health.js";

/** About 20 seconds of an open page. */
const SAMPLES = 10;

export class RoundTrips {
  readonly #recentMs = new Map<string, readonly number[]>();

  /** Records the backend's round trip, and replaces it with the shortest recent one. */
  smoothed(health: BackendHealth): BackendHealth {
    const { backend, latencyMs } = health;
    if (latencyMs === undefined) return health;

    const recentMs = [...(this.#recentMs.get(backend) ?? []), latencyMs].slice(-SAMPLES);
    this.#recentMs.set(backend, recentMs);
    return { ...health, latencyMs: Math.min(...recentMs) };
  }
}
