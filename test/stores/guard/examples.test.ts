/**
 * The examples of docs/locking/fencing.md for the first steps, Redis, HTTP and a column. `nightly/` has the
 * others.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import pg from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { install, root, type Installed } from "../../docs/package/installed.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { startRedis } from "../../tools/servers/redis-server.js";
import { startPostgres } from "../../tools/servers/start-sql.js";

/** The blocks under a heading of the page. */
function blocksOf(heading: string): readonly string[] {
  const page = readFileSync(join(root, "docs/locking/fencing.md"), "utf8");
  const section = page.split(/^## /m).find((text) => text.startsWith(`${heading}\n`)) ?? "";
  return [...section.matchAll(/^```\w+\n([\s\S]*?)^```$/gm)].map(([, code = ""]) => code);
}

/** A newer holder reads, and then an older one writes. */
const LEASES = `
const newer = { key: "7", token: 20 };
const older = { key: "7", token: 10 };
`;

const OPEN_GUARD = `
import { Redis } from "ioredis";
import { redisGuard } from "quorum-lock/guard/redis";
const client = new Redis(process.env.REDIS_URL);
const kv = redisGuard(client);
`;

const REDIS = `
import { deposit } from "./redis.mjs";
${OPEN_GUARD}${LEASES}
await deposit(kv, older, 100);
// The example adds the amount between its read and its write, which is when the older holder wakes up.
let late;
const amount = { valueOf: () => ((late = deposit(kv, older, 1).catch(({ code }) => code)), 20) };
await deposit(kv, newer, amount);
console.log(await late, await client.get("{7}:balance"));
client.disconnect();
`;

const HTTP = `
import { getBalance, setBalance } from "./client.mjs";
import { createBank } from "./server.mjs";
${OPEN_GUARD}${LEASES}
await client.set("{7}:balance", 100);
const server = createBank({
  ...kv,
  async set(lease, key, balance) {
    // A newer holder takes over just before the write.
    if (balance === "3") await kv.fenceReads({ key: "7", token: 30 });
    await kv.set(lease, key, balance);
  },
});
await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
globalThis.address = "http://127.0.0.1:" + server.address().port;
const outcomes = [await getBalance(newer)];
for (const [lease, balance] of [[older, 1], [newer, 2], [newer, 3]]) {
  outcomes.push(await setBalance(lease, balance).then(() => "ok", ({ message }) => message.slice(-3)));
}
console.log(outcomes.join(), await client.get("{7}:balance"));
server.close();
client.disconnect();
`;

let project: Installed;
beforeAll(async () => {
  project = await install(["typescript", "@types/node", "undici-types", "ioredis", "pg"]);
  const [client = "", server = ""] = blocksOf("Over HTTP");
  const files = {
    "redis.mts": blocksOf("Redis and Valkey")[0] ?? "",
    "client.mts": client.replace("https://bank.example", "${Reflect.get(globalThis, 'address')}"),
    "server.mts": server,
  };
  for (const [file, code] of Object.entries(files)) await project.write(file, code);
  const options = "--module nodenext --target es2023 --strict --skipLibCheck --types node";
  await project.tsc([...options.split(" "), ...Object.keys(files)]);
});
afterAll(() => project?.remove());

await describeWithServer("redis-7", "the examples on Redis", () => {
  test.for([
    ["a deposit", REDIS, "STALE_TOKEN 120\n"],
    ["the HTTP server, also when a newer one writes after the check", HTTP, "100,412,ok,412 2\n"],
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
      const [alter = "", ...steps] = blocksOf("Any other SQL database");
      await client.query(alter);
      const [read, write] = [steps.slice(0, -1).join(""), steps.at(-1) ?? ""];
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

await describeWithServer("postgres", "the steps at the top of the page", () => {
  test("add up concurrent deposits, and reject a stale holder", async ({ onTestFinished }) => {
    const server = await startPostgres();
    onTestFinished(() => server.stop());
    const client = new pg.Client(server.url);
    await client.connect();
    onTestFinished(() => client.end());
    const [program = ""] = blocksOf("Step by step");
    await client.query("CREATE TABLE accounts (id int PRIMARY KEY, balance bigint)");
    await client.query("INSERT INTO accounts VALUES (7, 100)");
    await project.write("steps.mjs", program);
    const env = { DATABASE_URL: server.url, QUORUM_LOCK_BACKENDS: server.url };
    const deposit = (): Promise<string> => project.run(process.execPath, ["steps.mjs"], env);

    expect((await Promise.all([deposit(), deposit()])).sort()).toEqual(["120\n", "140\n"]);
    await client.query("UPDATE quorum_lock_marks SET token = token + 1e12");
    await expect(deposit()).rejects.toThrow("STALE_TOKEN");
    expect((await client.query("SELECT balance FROM accounts")).rows).toEqual([{ balance: "140" }]);
  });
});
