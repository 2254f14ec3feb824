import pg from "pg";
import { postgresGuard, postgresMarksSchema } from "../../../../src/guard/postgres.js";
import type { Data, OpenRaw, Table } from "../every/sample.js";

const ORIGIN = "SELECT system_identifier || '.00000001' AS origin FROM pg_control_system()";
const COLUMNS = `SELECT table_schema || '.' || table_name AS name,
    concat_ws(' ', column_name, udt_name::regtype, CASE is_nullable WHEN 'NO' THEN 'NOT NULL' END,
      CASE WHEN constraint_name IS NOT NULL THEN 'PRIMARY KEY' END) AS definition
  FROM information_schema.columns c LEFT JOIN information_schema.key_column_usage USING (table_schema, table_name, column_name)
  WHERE table_schema NOT IN ('pg_catalog', 'information_schema') ORDER BY c.ordinal_position`;

export const openRaw: OpenRaw<Table> = async ({ url }, after) => {
  const pool = new pg.Pool({ connectionString: url, options: "-c timezone=UTC -c bytea_output=escape" });
  // `end()` resolves before the connections have closed, so they may still see the server stop.
  pool.on("error", () => undefined);
  after(() => pool.end());
  const textRows = async (text: string) =>
    (await pool.query<Data<string>>({ text, types: { getTypeParser: () => String } })).rows;

  return {
    origin: String((await textRows(ORIGIN))[0]?.["origin"]),
    async load(data) {
      for (const [name, { columns, rows }] of Object.entries(data)) {
        await pool.query(
          `CREATE SCHEMA IF NOT EXISTS ${name.split(".")[0]}; CREATE TABLE ${name} (${columns.join()})`,
        );
        await pool.query(`INSERT INTO ${name} SELECT * FROM json_populate_recordset(NULL::${name}, $1)`, [
          JSON.stringify(rows),
        ]);
      }
    },
    async dump() {
      const data: Record<string, Table & { columns: string[] }> = {};
      for (const { name = "", definition = "" } of await textRows(COLUMNS)) {
        data[name] ??= { columns: [], rows: await textRows(`SELECT * FROM ${name} ORDER BY 1`) };
        data[name].columns.push(definition);
      }
      return data;
    },
    guard: {
      setUp: () => pool.query(postgresMarksSchema()),
      pass: (lease) => postgresGuard(pool).transaction(lease, () => undefined),
    },
  };
};
