/**
 * Crosses the common causes of an outage with the places that report them. The first line names the cause.
 */
import { once } from "node:events";
import { expect } from "vitest";
import { openLocker } from "../../../src/config/index.js";
import type { Locker } from "../../../src/index.js";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startRedises, type RunningRedis } from "../../support/servers/redis-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import type { RunningCli } from "./running-cli.js";
import { startDashboard } from "../dashboard/running-dashboard.js";
import { askPostgres, test } from "./with-servers.js";

const PASSWORD = "hunter2-secret";

interface Scene {
  readonly cli: (args: readonly string[]) => RunningCli;
  /** Opens a new locker, whose warnings are collected. */
  readonly open: () => Promise<{ locker: Locker; firstWarning: () => Promise<string> }>;
}

interface Place {
  /** It succeeds on a server that only rejects writes. */
  readonly onlyReads?: true;
  readonly report: (scene: Scene) => Promise<string>;
}

const failure = (call: (locker: Locker) => Promise<unknown>): Place => ({
  report: async ({ open }) => call((await open()).locker).then(() => "no error", String),
});

const warning = (call: (locker: Locker) => Promise<unknown>): Place => ({
  async report({ open }) {
    const { locker, firstWarning } = await open();
    // A call that is still waiting rejects when the locker closes.
    call(locker).catch(() => undefined);
    return firstWarning();
  },
});

const command = (...args: string[]): Place => ({
  async report({ cli }) {
    const running = cli(args);
    await running.exited;
    return running.stderr() || running.stdout();
  },
});

const PLACES: Readonly<Record<string, Place>> = {
  acquire: failure((locker) => locker.acquire("a", { waitMs: 1_500 })),
  withLock: failure((locker) => locker.withLock("b", { waitMs: 1_500 }, () => undefined)),
  runAsLeader: warning((locker) => locker.runAsLeader("leader", {}, () => undefined)),
  run: command("run", "--key", "c", "--wait", "1500ms", "--", "true"),
  list: { ...command("list"), onlyReads: true },
  inspect: { ...command("inspect", "a"), onlyReads: true },
  check: command("check"),
  dashboard: {
    async report({ cli }) {
      const { url } = await startDashboard(cli, []);
      return eventually(async () => {
        const page = await (await fetch(url)).text();
        return /No quorum: [^<]*/.exec(page)?.[0];
      });
    },
  },
};

interface Cause<Server> {
  readonly name: string;
  readonly says: RegExp;
  readonly allowsReads?: true;
  /** The server still extends the locks that it has. */
  readonly allowsRenewals?: true;
  /** A client only learns of it by reconnecting. Until then, all it can report is the lost connection. */
  readonly showsAtLogin?: true;
  readonly make: (server: Server) => Promise<unknown>;
}

const ON_REDIS: readonly Cause<RunningRedis>[] = [
  {
    name: "a wrong password",
    says: /wrong username or password/,
    showsAtLogin: true,
    async make(redis) {
      await redis.cli("ACL", "SETUSER", "default", "resetpass", ">rotated");
      await redis.cli("CLIENT", "KILL", "USER", "default");
    },
  },
  {
    name: "no permission",
    says: /permission|ACL/,
    make: (redis) => redis.cli("ACL", "SETUSER", "default", "resetkeys"),
  },
  {
    name: "a full server",
    says: /out of memory/,
    allowsReads: true,
    allowsRenewals: true,
    make: (redis) => redis.cli("CONFIG", "SET", "maxmemory", "1"),
  },
  {
    name: "a read-only server",
    says: /replica/,
    allowsReads: true,
    make: (redis) => redis.cli("REPLICAOF", "127.0.0.1", "1"),
  },
  { name: "a refused connection", says: /ECONNREFUSED/, showsAtLogin: true, make: (redis) => redis.kill() },
  {
    name: "a silent server",
    says: /timed out|no response|not responded|did not respond|waiting for the handshake|the handshake has not finished/,
    make: (redis) => redis.freeze(),
  },
];

const DISCONNECT = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'app'";

const ON_POSTGRES: readonly Cause<string>[] = [
  {
    name: "a missing database",
    says: /database \S+app\S+ does not exist/,
    make: (url) => askPostgres(url, "DROP DATABASE app WITH (FORCE)"),
  },
  {
    name: "a read-only database",
    says: /read-only/,
    allowsReads: true,
    async make(url) {
      await askPostgres(url, "ALTER DATABASE app SET default_transaction_read_only = on");
      await askPostgres(url, DISCONNECT);
    },
  },
];

await describeWithServer("redis-7", "two of three Redis servers", () => {
  test.for(ON_REDIS)(
    "every place names $name",
    { timeout: 240_000 },
    async (cause, { cli, onTestFinished }) => {
      const servers = await startRedises(3, {
        password: PASSWORD,
        aclLines: [`user default on >${PASSWORD} ~* &* +@all`],
      });
      onTestFinished(async () => void (await Promise.all(servers.map((server) => server.stop()))));
      await initServers(servers);
      await expectEverywhere(cause, {
        cli,
        backends: servers.map(({ url }) => url),
        victims: servers.slice(1),
      });
    },
  );
});

await describeWithServer("postgres", "a single PostgreSQL server", () => {
  test.for(ON_POSTGRES)("every place names $name", { timeout: 240_000 }, async (cause, { cli, started }) => {
    const { url } = await started("postgres");
    await askPostgres(url, "CREATE DATABASE app");
    await expectEverywhere(cause, { cli, backends: [new URL("/app", url).href], victims: [url] });
  });
});

async function expectEverywhere<Server>(
  cause: Cause<Server>,
  { cli, backends, victims }: { cli: Scene["cli"]; backends: readonly string[]; victims: readonly Server[] },
): Promise<void> {
  const lockers: Locker[] = [];
  const scene: Scene = {
    cli: ([name = "", ...args]) => cli([name, ...backends.flatMap((url) => ["--backend", url]), ...args]),
    async open() {
      const locker = await openLocker({ backends });
      const warnings: string[] = [];
      lockers.push(locker);
      locker.on("warning", ({ code, message }) => code !== "BACKEND_NOT_VOTING" && warnings.push(message));
      return { locker, firstWarning: () => eventually(() => warnings[0]) };
    },
  };
  const expectCause = (place: string, text: string): void => {
    // A command prints each backend's part first, and its error last.
    const lines = text.trimEnd().split("\n");
    expect.soft(lines.at(text.startsWith("quorum-lock: ") ? -1 : 0), place).toMatch(cause.says);
    expect.soft(text, place).not.toMatch(/too few backends (responded|are responding)|memory\(\)/);
    expect.soft(text, place).not.toContain(PASSWORD);
  };

  try {
    const { locker } = await scene.open();
    await locker.withLock("bootstrap", () => undefined);
    const lease = await locker.acquire("held", { ttlMs: 4_000, keepAlive: false });
    const lost = once(lease.signal, "abort");
    await Promise.all(victims.map(cause.make));
    if (cause.showsAtLogin) {
      await waitUntil({ what: "the logins are rejected", timeoutMs: 20_000 }, async () => {
        const refused = (await locker.admin.checkHealth()).filter(
          ({ status }) => status.kind === "fault" && cause.says.test(status.error.message),
        );
        return refused.length === victims.length;
      });
    }

    if (!cause.allowsRenewals) {
      expectCause("extend", await lease.extend().then(() => "no error", String));
      await lost;
      expectCause("a lost lease", String(lease.signal.reason));
    }
    const places = Object.entries(PLACES).filter(([, { onlyReads }]) => !(onlyReads && cause.allowsReads));
    // One at a time. A dozen processes that start together delay the servers' replies beyond the first
    // warning.
    for (const [name, { report }] of places) {
      // Lockers that keep dialing would fill a frozen server's listen backlog, which is a different fault.
      await Promise.all(lockers.splice(0).map((each) => each.close()));
      expectCause(name, await report(scene).catch(String));
    }
  } finally {
    await Promise.all(lockers.map((locker) => locker.close()));
  }
}

async function eventually(read: () => Promise<string | undefined> | string | undefined): Promise<string> {
  let text: string | undefined;
  await waitUntil({ what: "a report", timeoutMs: 30_000 }, async () => (text = await read()) !== undefined);
  return text ?? "";
}
