/** An adapter rejects the object of a real ORM, and what its error says to pass instead takes a lock. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { compileFunction } from "node:vm";
import knex from "knex";
import Database from "libsql";
import { MongoClient } from "mongodb";
import { Mongoose } from "mongoose";
import { createPool } from "mysql2";
import pg from "pg";
import { Sequelize } from "sequelize";
import { DataSource } from "typeorm";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { createLocker } from "../../../src/core/api/create-locker.js";
import { mongodb } from "../../../src/backends/mongodb.js";
import { mysql } from "../../../src/backends/mysql.js";
import { postgres } from "../../../src/backends/postgres.js";
import { sqlite } from "../../../src/backends/sqlite.js";
import type { Backend } from "../../../src/core/store/backend.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { startServer, type RunningServer } from "../../tools/servers/start-server.js";

type Adapter = (client: never) => Backend;

function messageFor(adapter: Adapter, client: unknown): string {
  try {
    adapter(client as never);
  } catch (error) {
    expect(error).toMatchObject({ code: "INVALID_OPTION" });
    return (error as Error).message;
  }
  return expect.fail("the client was accepted");
}

/** Evaluates the expression in the error with these variables, and takes a lock with the result. */
async function followAdvice(
  adapter: Adapter,
  got: string,
  client: unknown,
  variables: object,
): Promise<void> {
  const message = messageFor(adapter, client);
  expect(message).toContain(`got ${got}. `);
  const [, expression] = /\. Pass (.*?)(?: after | from |, or give)/.exec(message) ?? [];
  const names = { pg, createPool, MongoClient, Database, ...variables };
  const advised: unknown = compileFunction(
    `return ${expression}`,
    Object.keys(names),
  )(...Object.values(names));

  const locker = createLocker({ backends: [adapter(advised as never)] });
  onTestFinished(async () => void (await locker.close()));
  expect(await locker.withLock("job", () => "ran")).toBe("ran");
}

for (const [name, adapter, type, driver] of [
  ["postgres", postgres, "postgres", "pg"],
  ["mariadb", mysql, "mysql", "mysql2"],
] as const) {
  await describeWithServer(name, `${type}()`, () => {
    let server: RunningServer;
    beforeAll(async () => {
      server = await startServer(name);
    });
    afterAll(() => server?.stop());

    test("Sequelize, Knex and unknown objects", async () => {
      const { url } = server;
      await followAdvice(adapter, "a Sequelize object", new Sequelize(url), { url });
      await followAdvice(adapter, "a Knex object", knex({ client: driver, connection: url }), { url });
      await followAdvice(adapter, "an object", {}, { url });
    });

    test("TypeORM", async () => {
      const dataSource = await new DataSource({ type, url: server.url }).initialize();
      onTestFinished(() => dataSource.destroy());
      for (const client of [dataSource, dataSource.manager]) {
        await followAdvice(adapter, "a TypeORM object", client, { dataSource });
      }
    });
  });
}

await describeWithServer("mongodb-8", "mongodb()", (name) => {
  test("Mongoose", async () => {
    const server = await startServer(name);
    onTestFinished(() => server.stop());
    const mongoose = await new Mongoose().connect(server.url, { autoCreate: false, autoIndex: false });
    onTestFinished(() => mongoose.disconnect());

    for (const client of [mongoose, mongoose.connection, mongoose.model("Cart", new mongoose.Schema())]) {
      await followAdvice(mongodb, "a Mongoose object", client, { mongoose });
    }
    await followAdvice(mongodb, "an object", mongoose.connection.db, { url: server.url });
  });
});

test("sqlite() and Knex", async () => {
  const folder = await mkdtemp(join(tmpdir(), "quorum-lock-orm-"));
  onTestFinished(() => rm(folder, { recursive: true }));
  const db = knex({ client: "better-sqlite3", useNullAsDefault: true });
  await followAdvice(sqlite, "a Knex object", db, { path: join(folder, "locks.db") });
});
