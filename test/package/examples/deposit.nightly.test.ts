/**
 * Runs examples/deposit.mjs on each type of balance, and beside a holder that freezes at the worst moments.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import pg from "pg";
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import { startServer, type RunningServer } from "../../support/servers/start-server.js";
import { startTcpProxy, type TcpProxy } from "../../support/servers/tcp-proxy.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { QUORUM } from "../first-pages.js";
import { install, root, type Installed } from "../installed.js";

const SERVERS = [...QUORUM, "postgres"] as const;
/** Ends a frozen holder's lease well before PostgreSQL ends its idle transaction. */
const SHORT_LEASE = { QUORUM_LOCK_TTL: "3s" };

/** A process that runs the example. */
interface Holder {
  /** Its route to PostgreSQL. */
  readonly proxy: TcpProxy;
  /** "committed", or the code of its error. */
  readonly outcome: Promise<string>;
  freeze(): void;
  kill(signal: NodeJS.Signals): void;
  /** Also delivers the request that the proxy has held back. */
  resume(): void;
}

await describeWithAllServers(SERVERS, "the first program", () => {
  let servers: RunningServer[] = [];
  let postgres: RunningServer;
  let database: pg.Pool;
  let project: Installed;
  const urls = (): string[] => servers.slice(0, QUORUM.length).map(({ url }) => url);
  const balance = async (): Promise<string> =>
    (await database.query("SELECT balance::text FROM accounts")).rows[0].balance;

  beforeAll(async () => {
    servers = await Promise.all(SERVERS.map((name) => startServer(name)));
    postgres = servers[QUORUM.length] as RunningServer;
    database = new pg.Pool({ connectionString: postgres.url });
    await initServers(urls());

    project = await install(["ioredis", "etcd3", "memjs", "pg"]);
    await project.write("deposit.mjs", readFileSync(`${root}examples/deposit.mjs`, "utf8"));
  });
  beforeEach(async () => {
    await database.query("DROP TABLE IF EXISTS accounts, quorum_lock_marks");
    await database.query("CREATE TABLE accounts (id, balance) AS VALUES (7, 100::bigint)");
  });
  afterAll(async () => {
    await database?.end();
    await Promise.all(servers.map((server) => server.stop()));
    await project?.remove();
  });

  async function startHolder(settings: NodeJS.ProcessEnv = {}): Promise<Holder> {
    const proxy = await startTcpProxy({ targetPort: postgres.port });
    const env = {
      ...settings,
      QUORUM_LOCK_BACKENDS: urls().join(),
      DATABASE_URL: postgres.url.replace(`:${postgres.port}`, `:${proxy.port}`),
    };
    const child = spawn(process.execPath, ["deposit.mjs"], { cwd: project.dir, env });
    onTestFinished(async () => {
      child.kill("SIGKILL");
      await proxy.close();
    });

    const outcome = Promise.all([once(child, "close"), child.stderr.toArray()]).then(([[status], chunks]) => {
      const stderr = chunks.join("");
      return status === 0 ? "committed" : (/^ {2}code: '(\w+)'/m.exec(stderr)?.[1] ?? stderr);
    });
    return {
      proxy,
      outcome,
      kill: (signal) => child.kill(signal),
      freeze: () => child.kill("SIGSTOP"),
      resume() {
        proxy.heal();
        child.kill("SIGCONT");
      },
    };
  }

  async function isAnyoneBlocked(): Promise<boolean> {
    return (await database.query("SELECT FROM pg_locks WHERE NOT granted")).rowCount !== 0;
  }

  test.each([
    ["integer", "100", "120"],
    ["bigint", "9007199254740993", "9007199254741013"],
    ["numeric", "2.01", "22.01"],
  ])("adds 20 to a balance of type %s, exactly", async (type, before, after) => {
    await database.query(`ALTER TABLE accounts ALTER balance TYPE ${type} USING ${before}`);
    expect(await (await startHolder()).outcome).toBe("committed");
    expect(await balance()).toBe(after);
  });

  test("loses no deposit when three processes run it at once on an empty database", async () => {
    await database.query("DROP TABLE accounts");
    const holders = await Promise.all([startHolder(), startHolder(), startHolder()]);
    for (const { outcome } of holders) expect(await outcome).toBe("committed");
    expect(await balance()).toBe("160");
  });

  test.for(["SIGTERM", "SIGINT"] as const)("finishes its deposit after %s", async (signal) => {
    const holder = await startHolder();
    await letThrough(holder.proxy, "FROM accounts");
    holder.kill(signal);
    expect(await holder.outcome).toBe("committed");
    expect(await balance()).toBe("120");
  });

  test("doesn't report success if its deposit outlasts the drain", async () => {
    const holder = await startHolder();
    await holdBackWrite(holder);
    holder.kill("SIGTERM");
    expect(await holder.outcome).not.toBe("committed");
    expect(await balance()).toBe("100");
  });

  test("rejects a holder that resumes after the next one has written", async () => {
    const old = await startHolder(SHORT_LEASE);
    await holdBackWrite(old);
    old.freeze();

    expect(await (await startHolder()).outcome).toBe("committed");
    old.resume();
    expect(await old.outcome).toBe("STALE_TOKEN");
    expect(await balance()).toBe("120");
  });

  test("rejects a holder that resumes between the next one's read and its write", async () => {
    const old = await startHolder(SHORT_LEASE);
    await holdBackWrite(old);
    old.freeze();
    const next = await startHolder();
    await holdBackWrite(next);

    old.resume();
    expect(await old.outcome).toBe("STALE_TOKEN");
    next.resume();
    expect(await next.outcome).toBe("committed");
    expect(await balance()).toBe("120");
  });

  test("keeps both deposits if a frozen holder's commit arrives after the next one has the lock", async () => {
    const old = await startHolder(SHORT_LEASE);
    await holdBackCommit(old);
    old.freeze();

    // The next holder's guard waits for the open transaction. An unguarded read would see 100, and erase that
    // deposit.
    const next = await startHolder();
    await waitUntil({ what: "a blocked guard", timeoutMs: 60_000 }, isAnyoneBlocked);
    old.resume();

    expect(await next.outcome).toBe("committed");
    expect(await old.outcome).toBe("LEASE_LOST");
    expect(await balance()).toBe("140");
  });

  test("takes over from a holder that stays frozen inside its write, with the default settings", async () => {
    const old = await startHolder();
    await old.proxy.cutAt("UPDATE accounts", "to-client");
    old.freeze();

    expect(await (await startHolder()).outcome).toBe("committed");
    old.resume();
    expect(await old.outcome).toBe("ROLLED_BACK");
    expect(await balance()).toBe("120");
  });
});

/** Lets the read finish, and holds back the first request after the slow work. */
async function holdBackWrite({ proxy }: Holder): Promise<void> {
  await letThrough(proxy, "FROM accounts");
  // The guard's own statement has this word too, and is sent together with BEGIN.
  await proxy.cutAt("UPDATE", "to-server");
}

/** Holds back the commit of the write, so the holder has already made its last check of the lease. */
async function holdBackCommit({ proxy }: Holder): Promise<void> {
  await letThrough(proxy, "UPDATE accounts");
  await proxy.cutAt("COMMIT", "to-server");
}

async function letThrough(proxy: TcpProxy, text: string): Promise<void> {
  await proxy.cutAt(text, "to-server");
  proxy.heal();
}
