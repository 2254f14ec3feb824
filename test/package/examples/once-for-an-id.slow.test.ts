/** The webhook recipe, in three processes that get the same events. One of them is killed. */
import { fork, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import pg from "pg";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { install, type Installed } from "../installed.js";
import { describeWithServer } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { startPostgres } from "../../support/servers/start-sql.js";
import { addExamples, readExample } from "./add-examples.js";

const IDS = 40;
const DELIVERIES = 200;

/** Reports the receipt of each delivery to its parent. */
const HOST = `
import { pay } from "./webhook.js";

const deliveries = Array.from({ length: ${DELIVERIES} }, async (_, i) => {
  const id = "event-" + (i % ${IDS});
  const { receipt } = await pay({ id, cents: 100 });
  process.send({ id, receipt });
});
await Promise.all(deliveries);
process.disconnect();
process.exit();
`;

interface Answer {
  readonly id: string;
  readonly receipt: string;
}

await describeWithServer("postgres", "once for an id", () => {
  let server: RunningServer;
  let project: Installed;
  let pool: pg.Pool;
  beforeAll(async () => {
    server = await startPostgres();
    pool = new pg.Pool({ connectionString: server.url });
    await pool.query(readExample("recipes/webhook.sql"));
    project = await install(["pg"]);
    await addExamples(project, ["recipes/webhook"]);
    await project.write("host.mjs", HOST);
  });
  afterAll(async () => {
    await pool?.end();
    await server?.stop();
    await project?.remove();
  });

  /** Resolves once this host's insert is blocked by another transaction. */
  async function waits(host: string, table: string): Promise<void> {
    const find = `SELECT FROM pg_stat_activity
      WHERE wait_event_type = 'Lock' AND application_name = $1 AND query LIKE $2`;
    const found = async (): Promise<unknown> =>
      (await pool.query(find, [host, `INSERT INTO ${table}%`])).rowCount;
    await vi.waitFor(async () => expect(await found()).toBeGreaterThan(0), 30_000);
  }

  test("each event is paid once, and every caller gets its receipt", async () => {
    const answers: Answer[] = [];
    const start = (name: string): ChildProcess => {
      const env = { ...process.env, DATABASE_URL: server.url, PGAPPNAME: name };
      return fork(join(project.dir, "host.mjs"), { env }).on("message", (answer) =>
        answers.push(answer as Answer),
      );
    };
    const blocker = await pool.connect();
    const others: Promise<unknown>[] = [];
    try {
      await blocker.query("BEGIN; LOCK TABLE payments IN SHARE MODE");
      const killed = start("a");
      await waits("a", "payments");
      others.push(...["b", "c"].map((name) => once(start(name), "exit")));
      await waits("b", "done");
      killed.kill("SIGKILL");
      await once(killed, "exit");
    } finally {
      await blocker.query("COMMIT");
      blocker.release();
    }
    expect(await Promise.all(others)).toEqual([
      [0, null],
      [0, null],
    ]);

    const { rows } = await pool.query<Answer>("SELECT event AS id, receipt FROM payments");
    const receipts = new Map(rows.map(({ id, receipt }) => [id, receipt]));
    expect([rows.length, receipts.size]).toEqual([IDS, IDS]);
    expect(answers).toHaveLength(2 * DELIVERIES);
    expect(answers.filter(({ id, receipt }) => receipts.get(id) !== receipt)).toEqual([]);
  });
});
