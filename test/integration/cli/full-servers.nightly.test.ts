/** What `check` says of a server that answers reads, but rejects writes. */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { createConnection } from "mysql2/promise";
import { expect, onTestFinished } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { initServers } from "../../support/init-servers.js";
import { eventually } from "../../support/kit.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import { respCall } from "../../support/servers/resp-call.js";
import { startServer, type RunningServer } from "../../support/servers/start-server.js";
import { textCall } from "../../support/servers/text-call.js";
import { test } from "./running-cli.js";

interface Trouble {
  readonly server: ServerName;
  readonly what: string;
  readonly args?: readonly string[];
  readonly make: (server: RunningServer) => Promise<unknown>;
}

const redisCall = ({ port }: RunningServer, command: string): Promise<unknown> =>
  respCall({ port, timeoutMs: 10_000 }, command.split(" "));

const TROUBLES: readonly Trouble[] = [
  {
    server: "redis-7",
    what: "is out of memory",
    make: (server) => redisCall(server, "CONFIG SET maxmemory 1"),
  },
  {
    server: "redis-7",
    what: "has too few replicas",
    make: (server) => redisCall(server, "CONFIG SET min-replicas-to-write 1"),
  },
  {
    server: "redis-7",
    what: "can't save its data",
    args: ["--save", "900 1"],
    async make(server) {
      await mkdir(join(server.dir, "data", "dump.rdb", "in-the-way"), { recursive: true });
      await redisCall(server, "BGSAVE");
      await eventually("the save has failed", async () =>
        String(await redisCall(server, "INFO")).includes("bgsave_status:err"),
      );
    },
  },
  {
    server: "memcached-1.6.38",
    what: "is out of memory",
    args: ["-M", "-m", "2"],
    make({ port }) {
      const adds = Array.from(
        { length: 10_000 },
        (_, i) => `add ${i} 0 0 160 noreply\r\n${"x".repeat(160)}\r\n`,
      );
      return textCall({ port, timeoutMs: 10_000 }, `${adds.join("")}quit\r\n`);
    },
  },
  {
    server: "etcd-3.5",
    what: "has exceeded its quota",
    args: ["--quota-backend-bytes=500000"],
    make({ port }) {
      const put = { method: "POST", body: JSON.stringify({ key: "eA==", value: "AAAA".repeat(50_000) }) };
      return eventually(
        "the quota is used up",
        async () => !(await fetch(`http://127.0.0.1:${port}/v3/kv/put`, put)).ok,
      );
    },
  },
  {
    server: "mysql-8.4",
    what: "only allows read-only transactions",
    async make({ url }) {
      const admin = await createConnection(url);
      await admin.query("SET GLOBAL transaction_read_only = ON").finally(() => admin.end());
    },
  },
];

for (const { server: name, what, args = [], make } of TROUBLES) {
  await describeWithAllServers([name, "redis-7"], `a server that ${what}`, () => {
    test("isn't voting, and the next server may not restart", async ({ cli, redises }) => {
      const server = await startServer(name, { args });
      onTestFinished(() => server.stop());
      const urls = [server, ...(await redises(2))].map(({ url }) => url);
      await initServers(urls);
      async function check(...flags: readonly string[]): Promise<object> {
        const run = cli(["check", "--json", ...flags], { env: { QUORUM_LOCK_BACKENDS: urls.join() } });
        const code = await run.exited;
        const { votes } = JSON.parse(run.stdout()) as { readonly votes: number };
        return { code, votes, mayRestart: run.stdout().includes("may restart") };
      }
      expect(await check("--read-only")).toEqual({ code: 0, votes: 3, mayRestart: true });

      await make(server);
      expect(await check("--read-only")).toEqual({ code: 1, votes: 2, mayRestart: false });
      expect(await check()).toEqual({ code: 1, votes: 2, mayRestart: false });
    });
  });
}
