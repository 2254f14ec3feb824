/** A database with the table of examples/cron, until the end of the test. */
import mysql from "mysql2/promise";
import pg from "pg";
import { onTestFinished } from "vitest";
import { startMysql, startPostgres, type MysqlServerName } from "../../support/servers/start-sql.js";
import { readExample } from "./add-examples.js";

export type JobServer = "postgres" | MysqlServerName;

export interface JobDatabase {
  readonly url: string;
  rows(sql: string): Promise<Record<string, unknown>[]>;
  /** A statement of the example's SQL file. */
  statement(region: "table" | "latest" | "alert"): string;
}

export function dialectOf(server: JobServer): "postgres" | "mysql" {
  return server === "postgres" ? "postgres" : "mysql";
}

export async function startJobDatabase(server: JobServer): Promise<JobDatabase> {
  const running = await (server === "postgres" ? startPostgres() : startMysql(server));
  const { url } = running;
  const pool =
    server === "postgres"
      ? new pg.Pool({ connectionString: url })
      : mysql.createPool({ uri: url, timezone: "Z" });
  onTestFinished(() => pool.end().then(() => running.stop()));

  const rows: JobDatabase["rows"] = async (sql) =>
    pool instanceof pg.Pool
      ? (await pool.query(sql)).rows
      : (await pool.query<mysql.RowDataPacket[]>(sql))[0];
  const file = readExample(`cron/${dialectOf(server)}.sql`);
  const statement = (region: string): string =>
    file.split(`-- #region ${region}\n`)[1]?.split("-- #endregion")[0] ?? "";

  await rows(statement("table"));
  return { url, rows, statement };
}
