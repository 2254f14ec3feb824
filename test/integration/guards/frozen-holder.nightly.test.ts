/**
 * Runs each `deposit` of examples/fencing/ in processes that freeze until they have lost their lock.
 */
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Etcd3 } from "etcd3";
import { Redis } from "ioredis";
import { MongoClient } from "mongodb";
import postgres from "postgres";
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { postgresMarksSchema } from "../../../src/guard/postgres.js";
import { addExamples } from "../../package/examples/add-examples.js";
import { install, type Installed } from "../../package/installed.js";
import { initServers } from "../../support/init-servers.js";
import { eventually } from "../../support/kit.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import { clientOf } from "../../support/servers/start-dynamodb.js";
import { startServer, type RunningServer } from "../../support/servers/start-server.js";

/** The account 7, as an administrator sees it. */
interface Account {
  /** Leaves it with a balance of 100 and no token, like data from before the first lock. */
  reset(): Promise<unknown>;
  balance(): Promise<unknown>;
  /** Omitted if the recipe has no notion of a missing account. */
  remove?(): Promise<unknown>;
  close(): unknown;
}

interface Recipe {
  readonly server: ServerName;
  readonly open: (server: RunningServer) => Account | Promise<Account>;
}

const RECIPES: Readonly<Record<string, Recipe>> = {
  "postgres-js": { server: "postgres", open: inPostgres },
  mongodb: { server: "mongodb-8", open: inMongodb },
  mongoose: { server: "mongodb-7", open: inMongodb },
  etcd: { server: "etcd-3.5", open: inEtcd },
  dynamodb: { server: "dynamodb", open: inDynamodb },
  files: { server: "redis-7", open: inFiles },
};

const PACKAGES = "postgres mongodb mongoose etcd3 @aws-sdk/client-dynamodb ioredis";

let project: Installed;
beforeAll(async () => {
  project = await install(PACKAGES.split(" "));
  await addExamples(
    project,
    Object.keys(RECIPES).map((name) => `fencing/${name}`),
  );
  await project.write("holder.mjs", readFileSync(new URL("frozen-holder.mjs", import.meta.url), "utf8"));
});
afterAll(() => project?.remove());

for (const [name, recipe] of Object.entries(RECIPES)) {
  await describeWithAllServers([recipe.server, "redis-7"], `the recipe for ${name}`, () => {
    let locks: RunningServer;
    let data: RunningServer;
    let account: Account;
    beforeAll(async () => {
      locks = await startServer("redis-7");
      await initServers([locks]);
      data = await startServer(recipe.server);
      account = await recipe.open(data);
    });
    beforeEach(async () => void (await account.reset()));
    afterAll(async () => {
      await account?.close();
      await Promise.all([locks?.stop(), data?.stop()]);
    });

    /** Returns a function that resolves to the holder's next line of output. */
    function start(amount: number, freezesAt: string) {
      const child = spawn(process.execPath, ["holder.mjs", name, data.url, String(amount), freezesAt], {
        cwd: project.dir,
        env: { ...process.env, QUORUM_LOCK_BACKENDS: locks.url, NODE_NO_WARNINGS: "1" },
        stdio: ["ignore", "pipe", "inherit"],
      });
      onTestFinished(() => void child.kill("SIGKILL"));
      const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
      return { child, nextLine: async (): Promise<unknown> => (await lines.next()).value };
    }

    const deposit = (amount: number): Promise<unknown> => start(amount, "never").nextLine();

    /** Resolves once the holder is frozen, to a function that wakes it and resolves to its outcome. */
    async function freeze(amount: number, place: "before-read" | "before-write") {
      const { child, nextLine } = start(amount, place);
      expect(await nextLine()).toBe("frozen");
      await eventually("the holder has stopped", async () =>
        readFileSync(`/proc/${child.pid}/stat`, "utf8").includes(") T "),
      );
      return (): Promise<unknown> => {
        child.kill("SIGCONT");
        return nextLine();
      };
    }

    test("rejects a holder that wakes after the next one has written", async () => {
      const wakeOlder = await freeze(10, "before-read");
      expect(await deposit(20)).toBe("written");
      expect(await wakeOlder()).toBe("STALE_TOKEN");
      expect(await deposit(1)).toBe("written");
      expect(Number(await account.balance())).toBe(121);
    });

    if (name === "postgres-js") {
      test("blocks the next holder while one is frozen inside its transaction", async () => {
        const wakeOlder = await freeze(10, "before-write");
        expect(await deposit(20)).toBe("GUARD_BLOCKED");
        expect([await wakeOlder(), await deposit(20)]).toEqual(["written", "written"]);
        expect(Number(await account.balance())).toBe(130);
      });
    } else {
      test("rejects a holder that wakes between the next one's read and write", async () => {
        const wakeOlder = await freeze(10, "before-write");
        const wakeNewer = await freeze(20, "before-write");
        expect([await wakeOlder(), Number(await account.balance())]).toEqual(["STALE_TOKEN", 100]);
        expect([await wakeNewer(), Number(await account.balance())]).toEqual(["written", 120]);
      });
    }

    test("tells a missing account from a stale token", async ({ skip }) => {
      skip(account.remove === undefined, "the recipe has no such error");
      await account.remove?.();
      expect(await deposit(1)).toBe("unknown account");
    });
  });
}

async function inPostgres({ url }: RunningServer): Promise<Account> {
  const sql = postgres(url);
  await sql.unsafe(postgresMarksSchema());
  await sql`CREATE TABLE accounts (id int PRIMARY KEY, balance bigint)`;
  return {
    reset: () => sql.unsafe("TRUNCATE accounts, quorum_lock_marks; INSERT INTO accounts VALUES (7, 100)"),
    balance: async () => (await sql`SELECT balance FROM accounts`)[0]?.["balance"],
    remove: () => sql`TRUNCATE accounts`,
    close: () => sql.end(),
  };
}

function inMongodb({ url }: RunningServer): Account {
  const client = new MongoClient(url);
  const accounts = client.db("test").collection<{ _id: number; balance: number }>("accounts");
  return {
    reset: () => accounts.replaceOne({ _id: 7 }, { balance: 100 }, { upsert: true }),
    balance: async () => (await accounts.findOne())?.balance,
    remove: () => accounts.deleteMany(),
    close: () => client.close(),
  };
}

function inEtcd({ port }: RunningServer): Account {
  const client = new Etcd3({ hosts: `http://127.0.0.1:${port}` });
  return {
    reset: () => Promise.all([client.delete().key("fences/account:7"), client.put("balances/7").value(100)]),
    balance: () => client.get("balances/7").string(),
    close: () => client.close(),
  };
}

async function inDynamodb(server: RunningServer): Promise<Account> {
  const db = clientOf(server);
  const [TableName, Key] = ["accounts", { id: { N: "7" } }];
  await db.createTable({
    TableName,
    KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
    AttributeDefinitions: [{ AttributeName: "id", AttributeType: "N" }],
    BillingMode: "PAY_PER_REQUEST",
  });
  await eventually("the table is ready", () => db.getItem({ TableName, Key }));
  return {
    reset: () => db.putItem({ TableName, Item: { ...Key, balance: { N: "100" } } }),
    balance: async () => (await db.getItem({ TableName, Key, ConsistentRead: true })).Item?.["balance"]?.N,
    remove: () => db.deleteItem({ TableName, Key }),
    close: () => db.destroy(),
  };
}

function inFiles({ url }: RunningServer): Account {
  const client = new Redis(url);
  return {
    async reset() {
      await project.write("balances/first", "100");
      await client.flushall();
      await client.set("current", "balances/first");
    },
    balance: async () => readFileSync(join(project.dir, String(await client.get("current"))), "utf8"),
    close: () => client.disconnect(),
  };
}
