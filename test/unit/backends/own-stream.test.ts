/** Clients that connect through a function of the caller, such as the one of the Cloud SQL connector. */
import { Socket } from "node:net";
import { Duplex } from "node:stream";
import mysql2 from "mysql2";
import pg from "pg";
import { expect, test, vi } from "vitest";
import { KEEP_ALIVE_MS } from "../../../src/backends/connection/sockets.js";
import { mysql } from "../../../src/backends/mysql.js";
import { postgres } from "../../../src/backends/postgres.js";
import { storedAddressOf } from "../../../src/core/options/membership.js";
import { ANY_DEPLOYMENT } from "../core/locker/stage.js";

test.each([
  ["postgres", (stream: () => Socket, name: string) => postgres(new pg.Pool({ stream }), { name })],
  ["mysql", (stream: () => Socket, name: string) => mysql(mysql2.createPool({ stream }), { name })],
])("%s: such a client only connects for a lock, and its name identifies the server", (_, make) => {
  const stream = vi.fn(() => new Socket());
  const idOf = (name: string): unknown => storedAddressOf(make(stream, name));
  expect(idOf("a")).toBe(idOf("a"));
  expect(idOf("a")).not.toBe(idOf("b"));
  expect(stream).not.toHaveBeenCalled();
});

test.each([
  ["postgres", (stream: Duplex) => postgres(new pg.Pool({ stream: () => stream }))],
  ["mysql", (stream: Duplex) => mysql(mysql2.createPool({ stream: () => stream }))],
  ["mysql without a function", (stream: Duplex) => mysql(mysql2.createPool({ stream }))],
])("%s: any stream is closed with the store, and only a socket is kept alive", async (_, make) => {
  for (const stream of [new Socket(), new Duplex({ read: vi.fn() })]) {
    const setKeepAlive = vi.fn();
    Object.assign(stream, { connect: vi.fn(), setNoDelay: () => stream, setKeepAlive });
    const store = make(stream).open(ANY_DEPLOYMENT);
    store.connectivity?.connect();
    await vi.waitUntil(() => stream.listenerCount("error") > 0);
    await store.close();

    expect(stream.destroyed).toBe(true);
    expect(setKeepAlive.mock.calls).toEqual(stream instanceof Socket ? [[true, KEEP_ALIVE_MS]] : []);
  }
});
