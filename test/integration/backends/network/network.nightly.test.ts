/** Every store, by its URL, behind a real network with DNS and, where its client has it, TLS. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect } from "vitest";
import type { ServerName } from "../../../../scripts/servers.mjs";
import { certificate, requirePostgresTls } from "../../../support/servers/certificates.js";
import { eventually, figure, test as plainTest, timed, type Kit } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startServer } from "../../../support/servers/start-server.js";
import { buildLab, canBuildLab, NAME_SERVERS, SERVER, type Application, type Lab } from "./lab.js";

/** The name in the certificate. */
const NAME = "locks.internal";
const PARTITION_MS = 40_000;
const AT_ONCE = { waitMs: 0 };

/** Who speaks TLS: the server itself, a proxy in front of it, or nobody. */
const STORES: readonly (readonly [server: ServerName, tls: "server" | "proxy" | "none"])[] = [
  ["redis-7", "proxy"],
  ["postgres", "server"],
  ["mariadb", "server"],
  ["mongodb-8", "proxy"],
  ["etcd-3.5", "proxy"],
  ["consul", "proxy"],
  ["memcached-1.6.38", "none"],
  ["zookeeper", "none"],
];

const test = plainTest.extend<{ lab: Lab }>({ lab: async ({ after }, use) => use(await buildLab(after)) });

/** Starts a server at {@link NAME}, and resolves to its URL. */
async function serve(lab: Lab, after: Kit["after"], [name, tls]: (typeof STORES)[number]): Promise<string> {
  const [cert, key] = [certificate("server.pem"), certificate("server.key")];
  const server = await startServer(
    name,
    name === "mariadb" ? { args: [`--ssl-cert=${cert}`, `--ssl-key=${key}`] } : {},
  );
  after(() => server.stop());
  if (name === "postgres") await requirePostgresTls(server);

  const proxy = { cert: readFileSync(cert), key: readFileSync(key), ALPNProtocols: ["h2", "http/1.1"] };
  await lab.publish(server.port, tls === "proxy" ? proxy : undefined);
  lab.names.set(NAME, SERVER);
  const url = server.url.replace("127.0.0.1", NAME);
  return tls === "none" ? url : `${url}?tls.ca=${certificate("ca.pem")}`;
}

async function expectPromptExit(application: Application): Promise<void> {
  expect(await application.call("close")).toBe("closed");
  expect((await timed(application.exited)).ms, "the process exits after close()").toBeLessThan(1_500);
}

let keys = 0;
const freshKey = (): string => `key-${++keys}`;

const hasLab = canBuildLab();

describe.skipIf(!hasLab).concurrent("behind a real network", async () => {
  for (const store of STORES) {
    const [name] = store;
    await describeWithServer(name, "a store", () => {
      test("locks from 200 ms away, with the first name server down, and soon after a partition", async ({
        lab,
        after,
      }) => {
        const url = await serve(lab, after, store);
        const start = (): Promise<Application> => lab.startApplication([url]);

        await lab.set({ roundTripMs: 200 });
        const first = await start();
        expect(await first.call("lock", freshKey(), {}), "a new server").toBe("granted");
        await expectPromptExit(first);
        expect(await (await start()).call("lock", freshKey(), AT_ONCE), "a new process").toBe("granted");

        await lab.set({ unreachable: [NAME_SERVERS[0]] });
        const application = await start();
        expect(await application.call("lock", freshKey(), AT_ONCE), "one name server").toBe("granted");

        await lab.set({ unreachable: [SERVER] });
        const failed: string[] = [];
        for (const until = performance.now() + PARTITION_MS; performance.now() < until; await sleep(250)) {
          failed.push(freshKey());
          expect(await application.call("lock", failed.at(-1), AT_ONCE)).not.toBe("granted");
        }
        await lab.set({});
        const ms = await eventually(
          "it locks",
          async () => (await application.call("lock", freshKey(), AT_ONCE)) === "granted",
        );
        figure(`${name}: first lock after a partition of 40 s`, `${ms.toFixed(0)} ms`);
        expect(ms).toBeLessThan(5_000);
        for (const key of failed.slice(0, 5)) expect(await application.call("state", key)).toBe("free");

        await lab.set({ unreachable: [SERVER] });
        expect(await application.call("lock", freshKey(), { waitMs: 4_000 })).not.toBe("granted");
        await expectPromptExit(application);
      });

      test("that is unreachable gets the blame for the right step", async ({ lab, after }) => {
        const url = await serve(lab, after, store);
        const errorOf = async (): Promise<string> =>
          (await lab.startApplication([url])).call("lock", freshKey(), { waitMs: 3_000 });

        await lab.set({ unreachable: NAME_SERVERS });
        expect(await errorOf()).toContain(`waiting for the DNS lookup of ${NAME}`);
        await lab.set({ unreachable: [SERVER] });
        const error = await errorOf();
        // MongoDB's driver only shows us a socket once it is connected.
        expect(error).toContain(`waiting for the ${name === "mongodb-8" ? "handshake" : "TCP connection"}`);
        expect(error).not.toMatch(/may still execute|did not respond in time/);
      });
    });
  }

  await describeWithServer("postgres", "a failed acquire", () => {
    test("does not take the lock when the kernel's next retransmission is due", async ({ lab, after }) => {
      const application = await lab.startApplication([await serve(lab, after, ["postgres", "server"])]);
      for (let i = 0; i < 3; i++) expect(await application.call("lock", "invoice", {})).toBe("granted");

      await lab.set({ unreachable: [SERVER] });
      const [error] = await Promise.all([
        application.call("lock", "invoice", { ...AT_ONCE, ttlMs: 30_000 }),
        sleep(8_000),
      ]);
      expect(error).toContain("did not respond in time");
      await lab.set({});
      // The kernel would retransmit about 13 s after the request.
      await sleep(9_000);
      expect(await application.call("state", "invoice")).toBe("free");
    });
  });

  await describeWithServer("redis-7", "DNS", () => {
    test("two names that don't resolve leave a thread for the application's own lookups", async ({ lab }) => {
      lab.names.set("a.internal", "silent").set("b.internal", "silent").set("api.internal", SERVER);
      const application = await lab.startApplication([
        "redis://a.internal",
        "redis://b.internal",
        "redis://api.internal",
      ]);
      // The first lookup of each name takes both threads, until it has failed on both name servers twice.
      await eventually(
        "a thread is free",
        async () => (await timed(application.call("lookup", "api.internal"))).ms < 1_000,
      );

      for (const until = performance.now() + 25_000; performance.now() < until; await sleep(1_000)) {
        expect((await timed(application.call("lookup", "api.internal"))).ms).toBeLessThan(1_000);
      }
    });

    test("the CLI says after a second what it is waiting for, and check names the lookup", async ({
      lab,
    }) => {
      lab.names.set("cache.internal", "silent");
      const cli = lab.node(["dist/bin/main.js", "check"], { QUORUM_LOCK_BACKENDS: "redis://cache.internal" });
      const report = text(cli.stdout ?? expect.fail("no stdout"));
      const [said] = await once(cli.stderr ?? expect.fail("no stderr"), "data");
      expect(String(said)).toMatch(
        /waiting to connect to redis:cache.internal:6379: the DNS lookup of cache.internal/,
      );
      expect((await report).replace(/\s+/g, " ")).toMatch(/the DNS lookup of cache.internal.*name servers/);
    });
  });
});
