/** The recipes of the docs, each in the situation that it is for. */
import { fork } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Queue } from "bullmq";
import pg from "pg";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { postgresMarksSchema } from "../../../src/guard/postgres.js";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startRedis } from "../../support/servers/redis-server.js";
import { respCall } from "../../support/servers/resp-call.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { startPostgres } from "../../support/servers/start-sql.js";
import { install, type Installed } from "../installed.js";
import { addExamples } from "./add-examples.js";

const DEADLINE_MS = 30_000;

let project: Installed;
beforeAll(async () => {
  project = await install(["pg", "knex", "bullmq", "ioredis", "libsql"]);
  const recipes = [
    "transaction",
    "oauth",
    "queue-worker",
    "detached-lock",
    "throttle",
    "shared-locker",
    "crash-in-virtual-time",
    "lost-lock",
  ];
  await addExamples(project, ["fencing/postgres-transfer", ...recipes.map((name) => `recipes/${name}`)]);
  await addExamples(project, ["recipes/bullmq"], (code) =>
    code.replace("{ connection }", "{ connection, stalledInterval: 100 }"),
  );
  await addExamples(project, ["retry"], (code) => code.replace("30_000", "0"));
  await project.write("host.mjs", readFileSync(new URL("recipe-host.mjs", import.meta.url), "utf8"));
});
afterAll(() => project?.remove());

await describeWithServer("postgres", "two processes", () => {
  let server: RunningServer;
  beforeAll(async () => {
    server = await startPostgres();
  });
  afterAll(() => server?.stop());

  test("lose no update with a lock around a transaction", async () => {
    const pool = new pg.Pool({ connectionString: server.url });
    onTestFinished(() => pool.end());
    await pool.query(postgresMarksSchema());
    await pool.query("DROP TABLE IF EXISTS accounts; CREATE TABLE accounts AS SELECT '7' id, 0 balance");

    const hosts = await Promise.all([startHost(server), startHost(server)]);
    await Promise.all(hosts.map((ask) => ask("deposit", 10)));
    expect((await pool.query("SELECT balance FROM accounts")).rows).toEqual([{ balance: 200 }]);
  });

  test("transfer in both directions, and commit no half of a failed transfer", async () => {
    const pool = new pg.Pool({ connectionString: server.url });
    onTestFinished(() => pool.end());
    await pool.query(postgresMarksSchema());
    await pool.query(
      "DROP TABLE IF EXISTS accounts; CREATE TABLE accounts (id, balance) AS VALUES (1, 50), (2, 50)",
    );

    const [a, b] = await Promise.all([startHost(server), startHost(server)]);
    const outcomes = await Promise.all([
      a(
        "transfer",
        [2, 3].map((to) => ({ from: 1, to, amount: 10 })),
      ),
      b("transfer", [{ from: 2, to: 1, amount: 3 }]),
    ]);
    expect(outcomes.flat()).toEqual(["done", expect.stringContaining("unknown account"), "done"]);
    const { rows } = await pool.query("SELECT balance FROM accounts ORDER BY id");
    expect(rows).toEqual([{ balance: 43 }, { balance: 57 }]);
  });

  test.each([
    ["with a drain", { drainMs: 30_000 }, "done"],
    ["at once", {}, "CLOSED"],
  ] as const)(
    "charge a card once if a worker closes %s, before its job's inner lock",
    async (_, closing, outcome) => {
      const charge = vi.fn(async () => undefined);
      const requeue = vi.fn(async () => undefined);
      const [a, b] = await Promise.all([
        startHost(server, { charge, requeue }),
        startHost(server, { charge, requeue }),
      ]);

      expect(await a("workAndShutDown", { key: "first", closing })).toBe(outcome);
      await a("workAndShutDown", { key: "second", closing });
      expect(requeue.mock.calls).toEqual([["second"]]);
      await b("workAndShutDown", { key: "second", closing });
      expect(charge.mock.calls).toEqual([["first"], ["second"]]);
    },
  );

  test("hand over a lock, free it if the queue is down, and reject a stale message", async () => {
    const pool = new pg.Pool({ connectionString: server.url });
    onTestFinished(() => pool.end());
    await pool.query(postgresMarksSchema());
    await pool.query("CREATE TABLE orders AS SELECT 42 id, 'new' state");
    const messages: unknown[] = [];
    const enqueue = vi.fn(async (message: unknown) => messages.push(message));
    const [web, worker] = await Promise.all([startHost(server, { enqueue }), startHost(server)]);

    enqueue.mockRejectedValueOnce(new Error("queue is down"));
    expect(await web("submit", undefined)).toBe("queue is down");
    for (const i of [0, 1]) {
      expect([await web("submit", undefined), await worker("ship", messages[i])]).toEqual(["done", "done"]);
    }
    expect(await worker("ship", messages[0])).toBe("STALE_TOKEN");
  });

  test("refresh an OAuth token once for 1,000 callers, even after a failed refresh", async () => {
    let tokens: unknown = { access: "old", refresh: "first", expiresAtMs: 0 };
    const loadTokens = vi.fn(async () => tokens);
    const requestTokens = vi.fn(async () => {
      await vi.waitUntil(() => loadTokens.mock.calls.length > 1_000, DEADLINE_MS);
      return { access: "new", refresh: "second", expiresAtMs: Date.now() + 3_600_000 };
    });
    const declared = { loadTokens, requestTokens, saveTokens: async (fresh: unknown) => (tokens = fresh) };
    const [a, b] = await Promise.all([startHost(server, declared), startHost(server, declared)]);

    requestTokens.mockRejectedValueOnce(new Error("provider is down"));
    expect(await a("accessToken", 1)).toMatchObject({ answers: ["provider is down"] });
    vi.clearAllMocks();

    for (const outcome of await Promise.all([a("accessToken", 500), b("accessToken", 500)])) {
      expect(outcome).toEqual({ answers: ["new"], locks: 1 });
    }
    expect(requestTokens.mock.calls).toEqual([["first"]]);
  });
});

await describeWithServer("redis-7", "two BullMQ workers", () => {
  async function queueWithVideo() {
    const server = await startRedis();
    onTestFinished(() => server.stop());
    await initServers([server]);
    const connection = { host: "127.0.0.1", port: server.port };
    const queue = new Queue("videos", { connection });
    onTestFinished(() => queue.close());
    await queue.add("encode", { id: "7" }, { jobId: "job" });
    return { server, connection, queue };
  }

  test("put a job back if a deployment interrupts it", async () => {
    const { server, connection, queue } = await queueWithVideo();
    const encode = (): Promise<unknown> =>
      ask("close", undefined).then(() => Promise.reject(new Error("aborted")));
    const ask = await startHost(server, { encode, isEncoded: async () => false });
    await ask("encodeVideos", connection);

    await vi.waitUntil(() => queue.getJobCountByTypes("delayed", "failed"), DEADLINE_MS);
    expect(await queue.getFailedCount()).toBe(0);
  });

  test("encode a video once, even if its job stalls", async () => {
    const { server, connection, queue } = await queueWithVideo();
    let isEncoded = false;
    const encode = vi.fn(async () => undefined);
    encode.mockImplementationOnce(async () => {
      // A job stalls when BullMQ's own lock expires.
      await respCall({ port: server.port, timeoutMs: DEADLINE_MS }, ["DEL", "bull:videos:job:lock"]);
      await vi.waitUntil(async () => (await queue.getJob("job"))?.attemptsStarted === 2, DEADLINE_MS);
    });
    const declared = {
      encode,
      isEncoded: async () => isEncoded,
      markEncoded: async () => (isEncoded = true),
    };
    const hosts = await Promise.all([startHost(server, declared), startHost(server, declared)]);
    await Promise.all(hosts.map((ask) => ask("encodeVideos", connection)));

    await vi.waitUntil(() => queue.getCompletedCount(), DEADLINE_MS);
    expect(encode).toHaveBeenCalledOnce();
  });
});

test("Next.js keeps its locker across reloads, but not a failure to open it", async () => {
  const printed = await runModule(`
    const [first, reloaded] = [await import("./shared-locker.js?1"), await import("./shared-locker.js?2")];
    delete process.env.QUORUM_LOCK_BACKENDS;
    const { code } = await first.getLocker().catch((error) => error);
    process.env.QUORUM_LOCK_BACKENDS = "memory:";
    console.log(code, String((await first.getLocker()) === (await reloaded.getLocker())));
  `);
  expect(printed).toBe("INVALID_CONFIG true\n");
});

await describeWithServer("redis-7", "the advice on retrying", () => {
  test("defers work that hasn't started, but not work whose inner lock or extension has failed", async () => {
    const server = await startRedis();
    onTestFinished(() => server.stop());
    await initServers([server]);
    const printed = await runModule(`
      import { Redis } from "ioredis";
      import { createLocker } from "quorum-lock";
      import { redis } from "quorum-lock/redis";
      import { runOrDefer } from "./retry.js";

      const client = new Redis("${server.url}");
      const locker = createLocker({ backends: [redis(client)] });
      const run = (key, work) => runOrDefer(locker, key, work).catch(({ code }) => code).then(console.log);
      await locker.acquire("held");

      await run("free", async () => undefined);
      await run("held", async () => console.log("started"));
      await run("outer", () => locker.withLock("held", { waitMs: 0 }, () => undefined));
      await run("extended", async (lease) => {
        await client.acl("SETUSER", "default", "-@scripting");
        await lease.extend().finally(() => client.acl("SETUSER", "default", "+@all"));
      });
      await locker.close();
      client.disconnect();
    `);
    expect(printed.trim().split("\n")).toEqual(["done", "try-later", "LOCK_HELD", "NO_QUORUM"]);
  });
});

test("the example of a crash in virtual time passes its assertion", async () => {
  await expect(runModule(`import "./crash-in-virtual-time.js"`)).resolves.toBe("");
});

test("a throttle lasts for an hour, without a request or a warning", async () => {
  const printed = await runModule(`
    import { createLocker } from "quorum-lock";
    import { memory } from "quorum-lock/memory";
    import { createVirtualTime, faulty } from "quorum-lock/testing";
    import { throttle } from "./throttle.js";

    const MINUTE = 60_000;
    const time = createVirtualTime({ seed: 1 });
    const backend = faulty(memory({ clock: time.backendClock() }));
    const locker = createLocker({ backends: [backend], system: time.process() });
    for (const name of ["lost", "warning"]) locker.on(name, console.log);

    const passes = () => time.until(throttle(locker, "reminder", 60 * MINUTE), { limitMs: MINUTE });
    const first = await passes();
    const calls = JSON.stringify(backend.calls);
    await time.advance(59 * MINUTE);
    const wasIdle = JSON.stringify(backend.calls) === calls;
    const early = await passes();
    await time.advance(2 * MINUTE);
    console.log(JSON.stringify({ first, wasIdle, early, late: await passes() }));
  `);
  expect(printed).toBe(`${JSON.stringify({ first: true, wasIdle: true, early: false, late: true })}\n`);
});

function runModule(code: string): Promise<string> {
  return project.run(process.execPath, ["--input-type=module", "--eval", code]);
}

type HostMessage = { id: string; name: string; argument: unknown } | { result: unknown };

/** Starts recipe-host.mjs, and returns a function that runs one of its commands. */
async function startHost(
  { url }: RunningServer,
  declared: Readonly<Record<string, (argument: unknown) => Promise<unknown>>> = {},
): Promise<(command: string, argument: unknown) => Promise<unknown>> {
  const env = { ...process.env, QUORUM_LOCK_BACKENDS: url, NODE_NO_WARNINGS: "1" };
  const child = fork(join(project.dir, "host.mjs"), Object.keys(declared), { env });
  onTestFinished(() => void child.kill("SIGKILL"));
  child.on("message", (message: HostMessage) => {
    if (!("name" in message)) return void child.emit("result", message.result);
    void declared[message.name]?.(message.argument).then(
      (value) => child.send({ id: message.id, value }),
      (error: Error) => child.send({ id: message.id, error: error.message }),
    );
  });
  const result = async (): Promise<unknown> =>
    (await once(child, "result", { signal: AbortSignal.timeout(2 * DEADLINE_MS) }))[0];

  await result();
  return (command, argument) => {
    child.send({ command, argument });
    return result();
  };
}

test("the test of a lost lock passes", async () => {
  await expect(runModule(`import "./lost-lock.js"`)).resolves.toBe("");
});
