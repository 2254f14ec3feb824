/** PostgreSQL through pg. */
import pg from "pg";
import type * as Adapter from "../../../src/backends/postgres.js";
import type { Kind } from "../kind.js";
import { library } from "../library.js";
import { started } from "./server.js";

export const postgresKind: Kind = {
  name: "postgres",
  durable: true,
  setsClock: false,
  start: () => started("postgres"),
  async connect({ port, name }) {
    const { postgres } = await library<typeof Adapter>("backends/postgres.js");
    const pool = new pg.Pool({ connectionString: `postgres://postgres@127.0.0.1:${port}/postgres` });
    pool.on("error", () => undefined);
    return { backend: postgres(pool, { name }), close: () => void pool.end().catch(() => undefined) };
  },
};
