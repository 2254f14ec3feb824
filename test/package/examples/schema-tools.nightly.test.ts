/** The settings in examples/operating/orm-settings.ts keep ORMs from dropping our tables. */
import knex from "knex";
import { expect, onTestFinished, test } from "vitest";
import { drizzle, mikroOrm } from "../../../examples/operating/orm-settings.js";
import { mysqlMarksSchema } from "../../../src/guard/mysql.js";
import { postgresMarksSchema } from "../../../src/guard/postgres.js";
import { describeWithServers } from "../../support/servers/needs.js";
import { startServer } from "../../support/servers/start-server.js";
import { MAX_NPM_INSTALL_MS, npmInstall, type Installed } from "../installed.js";

const POSTGRES = { dialect: "postgresql", core: "pg", client: "pg", marks: postgresMarksSchema() };
const MYSQL = { dialect: "mysql", core: "mysql", client: "mysql2", marks: mysqlMarksSchema() };
type Database = typeof POSTGRES & { readonly url: string };

const TOOLS = [
  ["Drizzle 0.45", drizzlePush, { "drizzle-kit": "0.31.11", "drizzle-orm": "0.45.4" }],
  ["Drizzle 1.0", drizzlePush, { "drizzle-kit": "1.0.0-rc.6", "drizzle-orm": "1.0.0-rc.6" }],
  [
    "MikroORM 6",
    mikroUpdate,
    { "@mikro-orm/core": "6.6.17", "@mikro-orm/postgresql": "6.6.17", "@mikro-orm/mysql": "6.6.17" },
  ],
] as const;

await describeWithServers(["postgres", "mysql-8.4"], "a schema update", (name) => {
  test.for(TOOLS)(
    "by %s keeps locks and high-water marks",
    { timeout: 2 * MAX_NPM_INSTALL_MS },
    async ([, update, packages]) => {
      const project = await npmInstall({ pg: "8.23.1", mysql2: "3.24.5", ...packages });
      onTestFinished(() => project.remove());
      const server = await startServer(name);
      onTestFinished(() => server.stop());
      const database = { ...(name === "postgres" ? POSTGRES : MYSQL), url: server.url };
      const db = knex({ client: database.client, connection: server.url });
      onTestFinished(() => db.destroy());
      const job = `run --backend ${server.url} --key salaries --min-hold 1h -- echo paid`.split(" ");
      const pay = (): Promise<string> => project.run("node_modules/.bin/quorum-lock", job);

      await db.raw(database.marks);
      expect(await pay()).toBe("paid\n");
      await update(project, database);

      expect(await db.schema.hasTable("customer"), "the update ran").toBe(true);
      expect(await db.schema.hasTable("quorum_lock_marks")).toBe(true);
      expect(await pay()).toBe("");
    },
  );
});

async function drizzlePush(project: Installed, { dialect, core, url }: Database): Promise<void> {
  await project.write(
    "schema.ts",
    `import { ${core}Table, text } from "drizzle-orm/${core}-core";
    export const customer = ${core}Table("customer", { name: text() });`,
  );
  await project.write(
    "drizzle.config.ts",
    `export default { dialect: "${dialect}", schema: "schema.ts", dbCredentials: { url: "${url}" }, ...${JSON.stringify(drizzle)} };`,
  );
  await project.run("node_modules/.bin/drizzle-kit", ["push", "--force"]);
}

async function mikroUpdate(project: Installed, { dialect, url }: Database): Promise<void> {
  await project.write(
    "update.mjs",
    `import { EntitySchema, MikroORM } from "@mikro-orm/${dialect}";
    const entities = [new EntitySchema({ name: "Customer", properties: { id: { type: "number", primary: true } } })];
    const orm = await MikroORM.init({ clientUrl: "${url}", entities, ...${JSON.stringify(mikroOrm)} });
    await orm.schema.updateSchema();
    await orm.close();`,
  );
  await project.run(process.execPath, ["update.mjs"]);
}
