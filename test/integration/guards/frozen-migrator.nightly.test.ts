/** The recipes for migrations, with a holder that freezes until the next one has migrated. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import pg from "pg";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { addExamples, readExample } from "../../package/examples/add-examples.js";
import { linkPackages, npmInstall, type Installed } from "../../package/installed.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startPostgres } from "../../support/servers/start-sql.js";

const PROGRAM = "frozen-migrator.mjs";
/** The example is for this version. The other tests use an older one, which still supports Node.js 20. */
const KYSELY_VERSION = "0.29.10";

await describeWithServer("postgres", "a migration runs once", () => {
  let project: Installed;
  beforeAll(async () => {
    project = await npmInstall({ kysely: KYSELY_VERSION });
    await linkPackages(
      project.dir,
      "typescript @types/node undici-types pg @types/pg drizzle-orm".split(" "),
    );
    await addExamples(project, ["fencing/drizzle-migrations", "fencing/kysely-migrations"]);
    cpSync(new URL(PROGRAM, import.meta.url), join(project.dir, PROGRAM));
  });
  afterAll(() => project?.remove());

  test("the example for Kysely compiles", async () => {
    await project.write("typed.ts", readExample("fencing/kysely-migrations.ts"));
    const options = "--module nodenext --target es2023 --strict --skipLibCheck --types node --noEmit";
    expect(await project.tsc([...options.split(" "), "typed.ts"])).toBe("");
  });

  test.for(
    ["drizzle", "kysely"].flatMap((orm) => [
      { orm, statement: "BEGIN; SET", code: "STALE_TOKEN" },
      { orm, statement: "cents * 100", code: "ROLLED_BACK" },
      { orm, statement: "quorum_lock.guarded', true)", code: "ROLLED_BACK" },
    ]),
  )("with $orm, if a holder freezes before $statement", async ({ orm, statement, code }) => {
    const server = await startPostgres();
    const client = new pg.Client(server.url);
    onTestFinished(() => client.end().then(() => server.stop()));
    await client.connect();
    await client.query("CREATE TABLE prices AS SELECT 5 AS cents");

    const args = [PROGRAM, orm, server.url];
    const holder = spawn(process.execPath, [...args, statement], { cwd: project.dir });
    onTestFinished(() => void holder.kill("SIGKILL"));
    const lines = createInterface(holder.stdout);
    expect(await once(lines, "line")).toEqual(["frozen"]);

    expect(await project.run(process.execPath, args)).toBe("migrated\n");
    holder.kill("SIGCONT");
    expect(await once(lines, "line")).toEqual([`${code}, lost: true`]);
    expect((await client.query("SELECT cents FROM prices")).rows).toEqual([{ cents: 500 }]);
  });
});
