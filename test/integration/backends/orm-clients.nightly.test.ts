/** An adapter needs its driver's own client, whose settings it copies. */
import knex from "knex";
import { Mongoose } from "mongoose";
import { Sequelize } from "sequelize";
import { DataSource } from "typeorm";
import { expect, test } from "vitest";
import { mongodb } from "../../../src/backends/mongodb.js";
import { mysql } from "../../../src/backends/mysql.js";
import { postgres } from "../../../src/backends/postgres.js";
import { sqlite } from "../../../src/backends/sqlite.js";

test.for(Object.entries({ postgres, mysql, mongodb, sqlite }))(
  "%s() rejects an ORM's object",
  ([, adapter]) => {
    const url = "postgres://db.example/app";
    const mongoose = new Mongoose();
    const typeorm = new DataSource({ type: "postgres", url });
    for (const client of [
      new Sequelize(url),
      knex({ client: "pg" }),
      typeorm,
      typeorm.manager,
      mongoose,
      mongoose.connection,
    ])
      expect(() => adapter(client as never)).toThrow("give the server's URL to openLocker");
  },
);
