/**
 * What the library is for, on real servers: locks that outlive a server, and tokens that stop a frozen
 * holder.
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import pg from "pg";
import { describe, expect } from "vitest";
import { openLocker } from "../../../src/config/index.js";
import { postgresMarksSchema } from "../../../src/guard/postgres.js";
import type { Locker } from "../../../src/index.js";
import { test } from "../../support/kit.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import { startServer, type RunningServer } from "../../support/servers/start-server.js";
import type { After } from "./every/store.js";

const QUORUM = ["redis-7", "etcd-3.5", "memcached-1.6.38"] as const;

// These tests mostly wait, and `npm test` has little else to run beside them.
describe.concurrent("on real servers,", async () => {
  await describeWithAllServers(QUORUM, "a quorum of Redis, etcd and memcached", () => {
    test.for(QUORUM)("goes on locking after kill -9 of %s", async (victim, { after }) => {
      const { servers, urls, locker: ada } = await startQuorum(after);
      const ben = await open(urls, after);
      const adas = await ada.acquire("account", { keepAlive: true });

      await servers[QUORUM.indexOf(victim)]?.kill();

      await adas.extend();
      await expect(ben.acquire("account", { waitMs: 2_000 })).rejects.toMatchObject({ code: "LOCK_HELD" });
      await adas.release();
      expect((await ben.acquire("account")).token).toBeGreaterThan(adas.token);
    });
  });

  await describeWithAllServers([...QUORUM, "postgres"], "a PostgreSQL guard", () => {
    test("rejects the write of a holder that was frozen while a server died", async ({ after }) => {
      const [{ servers, urls }, postgres] = await Promise.all([startQuorum(after), start("postgres", after)]);
      const database = new pg.Client({ connectionString: postgres.url });
      await database.connect();
      after(() => database.end());
      await database.query(`${postgresMarksSchema()} CREATE TABLE writes (id serial, name text)`);

      const ada = await startWriter(["Ada", postgres.url, ...urls], after);
      expect(await ada.write()).toBe("written");
      ada.child.kill("SIGSTOP");
      await servers[0]?.kill();

      const ben = await startWriter(["Ben", postgres.url, ...urls], after);
      expect(await ben.write()).toBe("written");
      ada.child.kill("SIGCONT");

      expect(await ada.write()).toBe("STALE_TOKEN");
      const { rows } = await database.query("SELECT name FROM writes ORDER BY id");
      expect(rows).toEqual([{ name: "Ada" }, { name: "Ben" }]);
    });
  });
});

async function start(name: RunningServer["server"], after: After): Promise<RunningServer> {
  const server = await startServer(name);
  after(() => server.stop());
  return server;
}

async function open(backends: readonly string[], after: After): Promise<Locker> {
  const locker = await openLocker({ backends, waitMs: 60_000 });
  locker.on("warning", () => undefined);
  after(() => locker.close());
  return locker;
}

/** Resolves when all three servers vote. */
async function startQuorum(after: After) {
  const servers = await Promise.all(QUORUM.map((name) => start(name, after)));
  const urls = servers.map(({ url }) => url);
  const locker = await open(urls, after);
  await locker.admin.bootstrap();
  return { servers, urls, locker };
}

/** Resolves when the process holds the lock. */
async function startWriter(args: readonly string[], after: After) {
  const child = fork(new URL("guarded-writer.mjs", import.meta.url), args, { execArgv: [] });
  after(() => child.kill("SIGKILL"));
  const exited = once(child, "exit").then(() => ["exited"]);
  const reply = async (): Promise<unknown> => (await Promise.race([once(child, "message"), exited]))[0];

  expect(await reply()).toBe("acquired");
  return { child, write: () => (child.send("write"), reply()) };
}
