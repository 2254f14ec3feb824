/** A plain SQL client, which measures the database's own outages. */
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import type { Kit } from "../../support/kit.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { STEP_MS } from "./host.js";
import { WAITING } from "./workload.js";

/**
 * Writes as often as a host locks, and reconnects after each error. Resolves to the growing list of commit
 * times.
 */
export async function startSqlWriter(url: string, after: Kit["after"]): Promise<readonly number[]> {
  // Short timeouts, because a writer that is slow to notice the end of an outage would excuse a slow locker.
  const pool = new pg.Pool({
    connectionString: url,
    max: 1,
    connectionTimeoutMillis: 1_000,
    query_timeout: 2_000,
  });
  // Errors are expected, and show as a gap between the commits.
  const ignore = (): void => undefined;
  pool.on("error", ignore).on("connect", (client) => client.on("error", ignore));
  after(() => pool.end());

  const commitsMs: number[] = [];
  const write = async (): Promise<void> => {
    while (!pool.ending) {
      const committed = pool.query("CREATE TABLE IF NOT EXISTS writes (); INSERT INTO writes DEFAULT VALUES");
      await committed.then(() => commitsMs.push(performance.now()), ignore);
      await sleep(STEP_MS);
    }
  };
  void write();
  await waitUntil({ what: "plain SQL commits", ...WAITING }, async () => commitsMs.length > 0);
  return commitsMs;
}
