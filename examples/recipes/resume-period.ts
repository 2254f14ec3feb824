import type { Lease, Locker } from "quorum-lock";
import type { PostgresGuard } from "quorum-lock/guard/postgres";

type Report = (lease: Lease, period: Date) => Promise<void>;

// #region resume
const ADD = "INSERT INTO report_runs (period) VALUES ($1) ON CONFLICT DO NOTHING";
const UNFINISHED = "SELECT period FROM report_runs WHERE finished_at IS NULL ORDER BY period";
const FINISH = "UPDATE report_runs SET finished_at = now() WHERE period = $1";

export function catchUp(locker: Locker, db: PostgresGuard, latestPeriod: Date, report: Report) {
  return locker.tryWithLock("report", async (lease) => {
    await db.query(lease, ADD, [latestPeriod]);
    const { rows } = await db.query(lease, UNFINISHED);
    for (const { period } of rows) {
      await report(lease, period);
      await db.query(lease, FINISH, [period]);
    }
  });
}
// #endregion
