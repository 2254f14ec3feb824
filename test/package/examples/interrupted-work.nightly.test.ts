/** What the recipes do when their lock or their guarded write fails, on real servers. */
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { Queue, type JobsOptions } from "bullmq";
import express from "express";
import fastify from "fastify";
import pg from "pg";
import { expect, onTestFinished, test, vi } from "vitest";
import { encodeVideos } from "../../../examples/recipes/bullmq.js";
import { locked as lockedInExpress } from "../../../examples/recipes/express.js";
import { locked } from "../../../examples/recipes/fastify.js";
import { encodeVideo } from "../../../examples/recipes/permit-in-lock.js";
import { standInGuard } from "../../../examples/recipes/stand-in-guard.js";
import { memory } from "../../../src/backends/memory.js";
import { openLocker } from "../../../src/config/index.js";
import { postgresGuard } from "../../../src/guard/postgres.js";
import { createLocker, isLockLost, type Lease, type MultiLease } from "../../../src/index.js";
import { faulty, loseLease } from "../../../src/testing/index.js";
import { initServers } from "../../support/init-servers.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import { startRedis } from "../../support/servers/redis-server.js";
import { startPostgres } from "../../support/servers/start-sql.js";

const INSERT = "INSERT INTO writes DEFAULT VALUES";

const until = (condition: () => unknown): Promise<unknown> => vi.waitUntil(condition, 60_000);

async function startServers() {
  const [redis, database] = await Promise.all([startRedis(), startPostgres()]);
  const pool = new pg.Pool({ connectionString: database.url }).on("error", () => undefined);
  onTestFinished(async () => {
    await pool.end();
    await Promise.all([redis.stop(), database.stop()]);
  });
  await initServers([redis]);
  const db = postgresGuard(pool);
  await db.createTable();
  await pool.query("CREATE TABLE writes ()");

  async function open() {
    const locker = await openLocker({ file: false, env: {}, backends: [redis.url] });
    locker.on("warning", () => undefined);
    onTestFinished(async () => void (await locker.close()));
    return locker;
  }
  const writes = async (): Promise<number | null> => (await pool.query("SELECT FROM writes")).rowCount;
  return { redis, pool, db, open, writes, locker: await open() };
}

await describeWithAllServers(["redis-7", "postgres"], "the BullMQ recipe", () => {
  /** `interrupt` runs inside the job's guarded transaction. */
  async function startQueue(interrupt: (lease: Lease) => unknown) {
    const servers = await startServers();
    const { redis, db, writes } = servers;
    const connection = { host: "127.0.0.1", port: redis.port };
    const queue = new Queue("videos", { connection });
    onTestFinished(() => queue.close());
    onTestFinished(() => void vi.unstubAllGlobals());
    vi.stubGlobal("encode", async () => undefined);
    vi.stubGlobal("isEncoded", async () => (await writes()) !== 0);
    vi.stubGlobal("markEncoded", (_: string, lease: Lease) =>
      db.transaction(lease, (tx) => tx.query(INSERT).then(() => interrupt(lease))),
    );

    function work(locker = servers.locker) {
      const worker = encodeVideos(locker, connection);
      onTestFinished(() => worker.close());
      return worker;
    }
    const add = (id = "7", options: JobsOptions = {}) =>
      queue.add("encode", { id }, { jobId: "job", ...options });
    async function ended() {
      await until(() => queue.getJobCountByTypes("completed", "failed"));
      return { state: await queue.getJobState("job"), writes: await writes() };
    }
    return { ...servers, queue, work, add, ended };
  }

  test("requeues a job whose guarded write was rolled back, although it has one attempt", async () => {
    const { work, add, ended } = await startQueue(vi.fn().mockImplementationOnce(loseLease));
    await add();
    work();
    expect(await ended()).toEqual({ state: "completed", writes: 1 });
  });

  test("fails a job that loses its lock every time", async () => {
    const interrupt = vi.fn((lease: Lease) => loseLease(lease));
    const { work, add, ended } = await startQueue(interrupt);
    await add();
    work();
    expect(await ended()).toEqual({ state: "failed", writes: 0 });
    expect(interrupt).toHaveBeenCalledTimes(6);
  });

  test("requeues a job that is waiting for its lock at a deployment", async () => {
    const { locker, open, queue, work, add, ended } = await startQueue(() => undefined);
    const next = await open();
    const lease = await next.acquire("video:7");
    await add();
    const worker = work();
    await until(() => locker.status().waiters === 1);
    await Promise.all([worker.close(), locker.close()]);
    expect((await queue.getJob("job"))?.data).toEqual({ id: "7" });

    await lease.release();
    work(next);
    expect(await ended()).toEqual({ state: "completed", writes: 1 });
  });

  test.each([
    { attempts: 1, state: "failed", writes: 0 },
    { attempts: 2, state: "completed", writes: 1 },
  ])("leaves any other error to BullMQ, with $attempts attempts", async ({ attempts, ...expected }) => {
    const { work, add, ended } = await startQueue(vi.fn().mockRejectedValueOnce(new Error("disk full")));
    await add("7", { attempts });
    work();
    expect(await ended()).toEqual(expected);
  });

  test("fails a job whose key is invalid", async () => {
    const { work, add, ended } = await startQueue(() => undefined);
    await add("7".repeat(600));
    work();
    expect(await ended()).toEqual({ state: "failed", writes: 0 });
  });
});

await describeWithAllServers(["redis-7", "postgres"], "the HTTP recipes", () => {
  type Servers = Awaited<ReturnType<typeof startServers>>;

  /** Posts one request for two seats to Fastify. */
  async function book({ locker, writes }: Servers, handler: (lease: MultiLease) => Promise<unknown>) {
    const app = fastify();
    onTestFinished(() => app.close());
    const seats = (): string[] => ["seat:1", "seat:2"];
    app.post(
      "/",
      locked(locker, seats, (_request, _reply, lease) => handler(lease).then(() => "booked"), 1_000),
    );
    const response = await fetch(await app.listen({ host: "127.0.0.1", port: 0 }), { method: "POST" });
    const answer = response.headers.get("request-outcome") ?? (await response.text());
    return [response.status, answer, await writes()];
  }
  const write = ({ db }: Servers, lease: MultiLease): Promise<unknown> =>
    db.transaction(lease, (tx) => tx.query(INSERT));

  test("Fastify gives the handler's response if the lock is lost after the commit", async () => {
    const servers = await startServers();
    const answer = await book(servers, (lease) => write(servers, lease).then(() => loseLease(lease)));
    expect(answer).toEqual([200, "booked", 1]);
  });

  test("Fastify says not-applied if the lock is lost before the commit", async () => {
    const servers = await startServers();
    const answer = await book(servers, (lease) =>
      servers.db.transaction(lease, (tx) => tx.query(INSERT).then(() => loseLease(lease))),
    );
    expect(answer).toEqual([503, "not-applied", 0]);
  });

  test.each<[string, number, (servers: Servers) => Promise<unknown>]>([
    ["one of its keys is held", 409, async ({ open }) => (await open()).acquire("seat:2")],
    ["the lock server is down", 503, ({ redis }) => redis.kill()],
    ["the lock server has restarted", 503, ({ redis }) => redis.restart("lost")],
    ["the locker is closed", 503, ({ locker }) => locker.close()],
  ])("Fastify says not-applied if %s", async (_, status, fault) => {
    const servers = await startServers();
    await fault(servers);
    expect(await book(servers, (lease) => write(servers, lease))).toEqual([status, "not-applied", 0]);
  });

  test("Fastify says unknown if the connection breaks during the commit", async () => {
    const servers = await startServers();
    await servers.pool.query(`
      CREATE FUNCTION die() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(10); RETURN NULL; END';
      CREATE CONSTRAINT TRIGGER die AFTER INSERT ON writes INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION die()`);
    expect(await book(servers, (lease) => write(servers, lease))).toEqual([500, "unknown", 0]);
  });

  test("Fastify says unknown if an inner lock is refused after the commit", async () => {
    const servers = await startServers();
    await (await servers.open()).acquire("mail");
    const answer = await book(servers, (lease) =>
      write(servers, lease).then(() => servers.locker.acquire("mail", { waitMs: 0 })),
    );
    expect(answer).toEqual([500, "unknown", 1]);
  });

  test("Express responds with 503 during a quarantine", async () => {
    const { redis, locker } = await startServers();
    await redis.restart("lost");
    const handler = vi.fn(async () => undefined);
    const server = express()
      .use(lockedInExpress(locker, () => "cart:7", handler, 1_000))
      .listen(0, "127.0.0.1");
    onTestFinished(() => server.close().closeAllConnections());
    await once(server, "listening");
    const { status } = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    expect([status, handler.mock.calls]).toEqual([503, []]);
  });
});

await describeWithAllServers(["redis-7", "postgres"], "the stand-in for a SQL guard", () => {
  test("ends a transaction as the real guard does", async () => {
    const { locker, db } = await startServers();
    const outcomes = [];
    for (const guard of [db, standInGuard({})] as Pick<ReturnType<typeof standInGuard>, "transaction">[]) {
      const outcomeOf = (job: (lease: Lease) => Promise<unknown>): Promise<unknown> =>
        locker.withLock("seat", job).catch((error) => [error.code, isLockLost(error)]);
      outcomes.push([
        await outcomeOf((lease) => guard.transaction(lease, () => "booked")),
        await outcomeOf((lease) => guard.transaction(lease, () => loseLease(lease))),
        await outcomeOf((lease) =>
          loseLease(lease).then(() => guard.transaction(lease, () => expect.fail())),
        ),
        await outcomeOf(() => guard.transaction({ key: "seat", token: 1 }, () => expect.fail())),
      ]);
    }
    const expected = ["booked", ["ROLLED_BACK", true], ["ROLLED_BACK", true], ["STALE_TOKEN", true]];
    expect(outcomes).toEqual([expected, expected]);
  });
});

await describeWithAllServers(["redis-7", "postgres"], "a permit inside a lock", () => {
  test.each(["video:7", "encoder"])("stops its work if an operator releases %s", async (name) => {
    const { locker } = await startServers();
    const keys: string[] = [];
    let wasStopped = false;
    locker.on("acquired", ({ key }) => keys.push(key));
    const encoding = encodeVideo(locker, locker.semaphore("encoder", { permits: 1 }), async (signal) => {
      await locker.admin.forceRelease(keys.find((key) => key.includes(name)) ?? expect.fail());
      await vi.waitUntil(() => signal.aborted, 30_000).catch(() => undefined);
      wasStopped = signal.aborted;
    });
    await expect(encoding).rejects.toSatisfy(isLockLost);
    expect(wasStopped).toBe(true);
  });
});

test("a faulty backend that is killed makes a call fail with NO_QUORUM, as the testing guide says", async () => {
  const backend = faulty(memory());
  await using locker = createLocker({ backends: [backend] });
  locker.on("warning", () => undefined);
  backend.kill();
  await expect(locker.withLock("seat", { waitMs: 100 }, () => "booked")).rejects.toMatchObject({
    code: "NO_QUORUM",
  });
  backend.revive();
  expect(await locker.withLock("seat", () => "booked")).toBe("booked");
});
