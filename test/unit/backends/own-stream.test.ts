/** Clients that connect through a function of the caller, such as the one of the Cloud SQL connector. */
import { Socket } from "node:net";
import mysql2 from "mysql2";
import pg from "pg";
import { expect, test, vi } from "vitest";
import { mysql } from "../../../src/backends/mysql.js";
import { postgres } from "../../../src/backends/postgres.js";

test.each([
  ["postgres", (stream: () => Socket, name: string) => postgres(new pg.Pool({ stream }), { name })],
  ["mysql", (stream: () => Socket, name: string) => mysql(mysql2.createPool({ stream }), { name })],
])("%s: such a client only connects for a lock, and its name identifies the server", (_, make) => {
  const stream = vi.fn(() => new Socket());
  expect(["a", "b"].map((name) => make(stream, name).address)).toEqual(["a", "b"]);
  expect(stream).not.toHaveBeenCalled();
});
