/** The rehearsal in `docs/jobs/a-job-that-must-happen.md`, as it stands. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import pg from "pg";
import { expect, onTestFinished, test } from "vitest";
import { describeWithAllServers } from "../../tools/servers/needs.js";
import { startPgbouncer } from "../../tools/servers/start-pgbouncer.js";
import { startPostgres } from "../../tools/servers/start-sql.js";
import { install, root } from "../package/installed.js";

const PAGE = readFileSync(join(root, "docs/jobs/a-job-that-must-happen.md"), "utf8");

function block(language: string): string {
  const [, code] = new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "ms").exec(PAGE) ?? [];
  return code ?? expect.fail(`the page has no block of ${language}`);
}

await describeWithAllServers(["postgres", "pgbouncer"], "a rehearsal of the billing example", () => {
  test("bills the test customers, with the locks and the tables behind PgBouncer", async () => {
    const server = await startPostgres();
    onTestFinished(() => server.stop());
    const pooler = await startPgbouncer(server.port, { poolSize: 20 });
    onTestFinished(() => pooler.stop());
    const database = new pg.Pool({ connectionString: server.url });
    onTestFinished(() => database.end());
    await database.query(`${block("sql")} INSERT INTO customers VALUES ('alice', 900), ('bob', 900)`);

    const sandbox = createServer((_, response) => response.end('{"id":"charge"}'));
    await once(sandbox.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => sandbox.close().closeAllConnections());

    const project = await install(["pg"]);
    onTestFinished(() => project.remove());
    await project.write("billing.mjs", block("js"));

    const script = block("sh")
      .replaceAll("postgres://localhost/rehearsal", pooler.url)
      .replace(
        "https://sandbox.payments.example",
        `http://127.0.0.1:${(sandbox.address() as AddressInfo).port}`,
      );
    await project.run("sh", ["-ec", script]);

    expect((await database.query("SELECT customer, charge FROM invoices ORDER BY customer")).rows).toEqual([
      { customer: "alice", charge: "charge" },
      { customer: "bob", charge: "charge" },
    ]);
  }, 120_000);
});
