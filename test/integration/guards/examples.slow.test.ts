/** The examples of fencing for PostgreSQL, Redis, HTTP and a column. The nightly files have the others. */
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { addExamples, readExample } from "../../package/examples/add-examples.js";
import { install, type Installed } from "../../package/installed.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startRedis } from "../../support/servers/redis-server.js";
import { startPostgres } from "../../support/servers/start-sql.js";

/** A newer holder reads, and then an older one writes. */
const LEASES = `
const newer = { key: "account:7", token: 20 };
const older = { key: "account:7", token: 10 };
`;

const OPEN_GUARD = `
import { Redis } from "ioredis";
import { redisGuard } from "quorum-lock/guard/redis";
const client = new Redis(process.env.REDIS_URL);
const kv = redisGuard(client);
`;

const REDIS = `
import { deposit } from "./redis.js";
${OPEN_GUARD}${LEASES}
await deposit(kv, older, 100);
// The example adds the amount between its read and its write, which is when the older holder wakes up.
let late;
const amount = { valueOf: () => ((late = deposit(kv, older, 1).catch(({ code }) => code)), 20) };
await deposit(kv, newer, amount);
console.log(await late, await client.get("{account:7}:balance"));
client.disconnect();
`;

const HTTP = `
import { send } from "./http-client.js";
import { createBank } from "./http-server.js";
${OPEN_GUARD}${LEASES}
await client.set("{account:7}:balance", 100);
const server = createBank({
  ...kv,
  async set(lease, key, balance) {
    // A newer holder takes over just before the write.
    if (balance === "3") await kv.fenceReads({ key: "account:7", token: 30 });
    await kv.set(lease, key, balance);
  },
});
await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
const url = "http://127.0.0.1:" + server.address().port + "/accounts/7";
const outcomes = [await send(newer, "GET", url)];
const forAnotherKey = { key: "account:8", token: 40 };
for (const [lease, balance] of [[older, "1"], [newer, "2"], [newer, "3"], [forAnotherKey, "4"]]) {
  outcomes.push(await send(lease, "PUT", url, balance).then(() => "ok", ({ code, message }) => code ?? message.slice(-3)));
}
console.log(outcomes.join(), await client.get("{account:7}:balance"));
server.close();
client.disconnect();
`;

let project: Installed;
beforeAll(async () => {
  project = await install(["ioredis", "pg"]);
  await addExamples(project, [
    "fencing/postgres",
    "fencing/redis",
    "fencing/http-client",
    "fencing/http-server",
  ]);
});
afterAll(() => project?.remove());

await describeWithServer("redis-7", "the examples on Redis", () => {
  test.for([
    ["a deposit", REDIS, "STALE_TOKEN 120\n"],
    [
      "the HTTP server, also when a newer one writes after the check",
      HTTP,
      "100,STALE_TOKEN,ok,STALE_TOKEN,400 2\n",
    ],
  ])("refuse the older holder: %s", async ([, program = "", expected], { onTestFinished }) => {
    const server = await startRedis();
    onTestFinished(() => server.stop());
    await project.write("writes.mjs", program);
    expect(await project.run(process.execPath, ["writes.mjs"], { REDIS_URL: server.url })).toBe(expected);
  });
});

await describeWithServer("postgres", "the example for a column", () => {
  test("refuses the older holder as soon as a newer one has read", async () => {
    const server = await startPostgres();
    const client = new pg.Client(server.url);
    try {
      await client.connect();
      await client.query("CREATE TABLE accounts (id text PRIMARY KEY, balance bigint)");
      await client.query("INSERT INTO accounts VALUES ('7', 0)");
      const [alter = "", read = "", write = ""] = readExample("fencing/column.sql").split("-- #endregion");
      await client.query(alter);
      const run = (sql: string, token: number): Promise<pg.QueryResult> =>
        client.query(
          sql.replaceAll(":token", String(token)).replaceAll(":id", "'7'").replace(":balance", "1"),
        );

      for (const token of [10, 20, 10]) await run(read, token);
      const changed = [];
      for (const token of [10, 20, 20]) changed.push((await run(write, token)).rowCount);
      expect(changed).toEqual([0, 1, 1]);
    } finally {
      await client.end();
      await server.stop();
    }
  });
});

await describeWithServer("postgres", "the example for PostgreSQL", () => {
  test("adds up concurrent deposits, and rejects a stale holder", async ({ onTestFinished }) => {
    const server = await startPostgres();
    onTestFinished(() => server.stop());
    const client = new pg.Client(server.url);
    await client.connect();
    onTestFinished(() => client.end());
    await client.query("CREATE TABLE accounts (id int PRIMARY KEY, balance bigint)");
    await client.query("INSERT INTO accounts VALUES (7, 100)");
    const env = { DATABASE_URL: server.url, QUORUM_LOCK_BACKENDS: server.url };
    const deposit = (): Promise<string> => project.run(process.execPath, ["postgres.js"], env);

    expect((await Promise.all([deposit(), deposit()])).sort()).toEqual(["120\n", "140\n"]);
    await client.query("UPDATE quorum_lock_marks SET token = token + 1e12");
    await expect(deposit()).rejects.toThrow("STALE_TOKEN");
    expect((await client.query("SELECT balance FROM accounts")).rows).toEqual([{ balance: "140" }]);
  });
});
