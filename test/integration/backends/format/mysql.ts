import mysql2 from "mysql2/promise";
import { mysqlGuard, mysqlMarksSchema } from "../../../../src/guard/mysql.js";
import { mapValues, type Data, type OpenRaw, type Table } from "../every/sample.js";

/** Without the display width that MariaDB adds to a type. Only MariaDB quotes an empty default. */
const COLUMNS = `SELECT CONCAT(table_schema, '.', table_name) AS name, CONCAT_WS(' ', column_name, REPLACE(column_type, 'int(20)', 'int'),
    IF(is_nullable = 'NO', 'NOT NULL', NULL), CONCAT('DEFAULT ', IF(column_default = '', QUOTE(''), column_default)),
    IF(column_key = 'PRI', 'PRIMARY KEY', NULL)) AS definition
  FROM information_schema.columns
  WHERE table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') ORDER BY ordinal_position`;

export const openRaw: OpenRaw<Table> = async ({ url }, after) => {
  const pool = mysql2.createPool(url);
  after(() => pool.end());
  // `changes` is a random number.
  const typeCast: mysql2.TypeCast = (field) => {
    const text = field.buffer()?.toString("latin1");
    return field.name === "changes" ? "1" : text;
  };
  const textRows = async (sql: string) => (await pool.query({ sql, typeCast }))[0] as Data<string>[];
  const [uuid] = await textRows("SHOW VARIABLES LIKE 'server_uuid'");
  const [id] = await textRows("SHOW VARIABLES LIKE 'server_id'");

  return {
    origin: uuid?.["Value"] ?? `s${id?.["Value"]}`,
    async load(data) {
      for (const [name, { columns, rows }] of Object.entries(data)) {
        await pool.query(`CREATE TABLE ${name} (${columns.join()})`);
        for (const row of rows) {
          const values = mapValues(row, (value, column) =>
            column === "k" ? Buffer.from(String(value), "latin1") : value,
          );
          await pool.query(`INSERT INTO ${name} SET ?`, [values]);
        }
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
      setUp: () => pool.query(mysqlMarksSchema()),
      pass: (lease) => mysqlGuard(pool).transaction(lease, () => undefined),
    },
  };
};
