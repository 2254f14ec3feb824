/** Clients that connect through a function of the caller, such as the one of the Cloud SQL connector. */
import { Socket } from "node:net";
import mysql2 from "mysql2";
import pg from "pg";
import { expect, test, vi } from "vitest";
import { mysql } from "../../../src/backends/mysql.js";
import { postgres } from "../../../src/backends/postgres.js";
import { addressIdsOf } from "../../../src/locker/endpoint/address-ids.js";

test.each([
  ["postgres", (stream: () => Socket, name: string) => postgres(new pg.Pool({ stream }), { name })],
  ["mysql", (stream: () => Socket, name: string) => mysql(mysql2.createPool({ stream }), { name })],
])("%s: such a client only connects for a lock, and its name identifies the server", (_, make) => {
  const stream = vi.fn(() => new Socket());
  const idOf = (name: string): unknown => addressIdsOf([make(stream, name)], "host")[0];
  expect(idOf("a")).toBe(idOf("a"));
  expect(idOf("a")).not.toBe(idOf("b"));
  expect(stream).not.toHaveBeenCalled();
});
