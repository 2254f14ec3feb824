import { readFile } from "node:fs/promises";
import Database from "libsql";
import { mapValues, type Data, type OpenRaw, type Table } from "../every/sample.js";

const COLUMNS = `SELECT t.name, c.name || ' ' || c.type || iif(c."notnull", ' NOT NULL', '') || iif(c.pk, ' PRIMARY KEY', '') AS definition
  FROM sqlite_schema t, pragma_table_info(t.name) c ORDER BY c.cid`;

export const openRaw: OpenRaw<Table> = async ({ url }, after) => {
  const client = new Database(url.replace("sqlite:", ""));
  after(() => client.close());
  const rowsOf = (sql: string) => client.prepare(sql).all([]) as Data[];
  const asText = (value: unknown) =>
    value instanceof ArrayBuffer ? Buffer.from(value).toString("latin1") : value;

  return {
    origin: (await readFile("/proc/sys/kernel/random/boot_id", "utf8")).trim(),
    uptimeMs: Number(process.hrtime.bigint()) / 1e6,
    async load(data) {
      for (const [name, { columns, rows }] of Object.entries(data)) {
        client.exec(`CREATE TABLE ${name} (${columns.join()}) WITHOUT ROWID`);
        for (const row of rows) {
          const values = Object.values({ ...row, key: Buffer.from(String(row["key"]), "latin1") });
          client
            .prepare(
              `INSERT INTO ${name} (${Object.keys(row).join()}) VALUES (${values.map(() => "?").join()})`,
            )
            .run(values);
        }
      }
    },
    async dump() {
      const data: Record<string, Table & { columns: string[] }> = {};
      for (const { name = "", definition = "" } of rowsOf(COLUMNS) as Data<string>[]) {
        data[name] ??= {
          columns: [],
          rows: rowsOf(`SELECT * FROM ${name} ORDER BY 1`).map((row) => mapValues(row, asText)),
        };
        data[name].columns.push(definition);
      }
      return data;
    },
  };
};
