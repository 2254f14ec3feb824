/** MariaDB through mysql2. */
import type * as Adapter from "../../../src/backends/mysql.js";
import type { Kind } from "../kind.js";
import { library } from "../library.js";
import { started } from "./server.js";

export const mysqlKind: Kind = {
  name: "mysql",
  durable: true,
  setsClock: false,
  start: () => started("mariadb"),
  async connect({ port, name }) {
    const { mysql } = await library<typeof Adapter>("backends/mysql.js");
    const { createPool } = await import("mysql2/promise");
    const pool = createPool({ uri: `mysql://test@127.0.0.1:${port}/test` });
    return { backend: mysql(pool, { name }), close: () => void pool.end().catch(() => undefined) };
  },
};
