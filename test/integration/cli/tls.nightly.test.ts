/**
 * TLS with a client certificate. The certificates are for locks.internal, so that `tls.servername` is needed.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { initServers } from "../../support/init-servers.js";
import { certificate as pem, requirePostgresTls, startTlsProxy } from "../../support/servers/certificates.js";
import { describeWithServer, describeWithServers } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import type { RunningCli } from "./running-cli.js";
import { test as plainTest } from "./with-servers.js";

interface Tools {
  /** Starts a TLS proxy that requires a client certificate, and resolves to its port. */
  tlsBefore: (server: RunningServer) => Promise<number>;
}

const test = plainTest.extend<Tools>({
  // oxlint-disable-next-line no-empty-pattern -- vitest demands a pattern here
  tlsBefore: async ({}, use) => {
    const proxies: Awaited<ReturnType<typeof startTlsProxy>>[] = [];
    await use(async (server) => {
      const proxy = await startTlsProxy(server.port);
      proxies.push(proxy);
      return proxy.port;
    });
    await Promise.all(proxies.map((proxy) => proxy.stop()));
  },
});

type Cli = (args: readonly string[], options?: { cwd?: string; env?: Record<string, string> }) => RunningCli;

const ALL = {
  ca: pem("ca.pem"),
  cert: pem("client.pem"),
  key: pem("client.key"),
  servername: "locks.internal",
};

/** Runs a command under a lock over one backend with these TLS settings. */
async function lockOver(
  { cli, folder }: { readonly cli: Cli; readonly folder: string },
  url: string,
  tls: Readonly<Record<string, string>>,
  wait = "60s",
  env: Record<string, string> = {},
): Promise<RunningCli> {
  const lines = Object.entries(tls).map(([name, value]) => `      ${name}: ${value}`);
  const text = `backends:\n  - url: ${url}\n    tls:\n${lines.join("\n")}\n`;
  writeFileSync(join(folder, "quorum-lock.yaml"), text);
  const run = cli(["run", "--key", "k", "--wait", wait, "--", "echo", "locked"], { cwd: folder, env });
  await run.exited;
  return run;
}

const PLAIN: readonly (readonly [name: ServerName, scheme: string])[] = [
  ["redis-7", "rediss"],
  ["mongodb-8", "mongodb"],
  ["etcd-3.5", "etcds"],
  ["consul", "consuls"],
];

for (const [name, scheme] of PLAIN) {
  await describeWithServer(name, `${scheme}: over TLS`, () => {
    test("locks with the right certificates, and fails with a one-line error otherwise", async ({
      cli,
      folder,
      started,
      tlsBefore,
    }) => {
      const port = await tlsBefore(await started(name));
      const options = scheme === "mongodb" ? "/?directConnection=true" : "";
      const url = `${scheme}://127.0.0.1:${port}${options}`;
      if (scheme === "rediss") {
        const query = Object.entries(ALL).map(([option, value]) => `tls.${option}=${value}`);
        await initServers([`${url}?${query.join("&")}`]);
      }
      const right = await lockOver({ cli, folder }, url, ALL);
      expect([right.stdout(), right.stderr()]).toEqual(["locked\n", ""]);
      const { ca, ...known } = ALL;
      const trusted = await lockOver({ cli, folder }, url, known, "60s", {
        NODE_EXTRA_CA_CERTS: ca,
        // gRPC prefers this file if it is set.
        GRPC_DEFAULT_SSL_ROOTS_FILE_PATH: "",
      });
      expect([trusted.stdout(), trusted.stderr()]).toEqual(["locked\n", ""]);
      const { servername, ...nameless } = ALL;
      for (const [wrong, advice] of [
        [nameless, "set tls.servername"],
        [{ servername }, "set tls.ca to its PEM file"],
        [{ ca: ALL.ca, servername }, ""],
      ] as const) {
        const run = await lockOver({ cli, folder }, url, wrong, "6s");
        expect([await run.exited, run.stdout()]).toEqual([69, ""]);
        expect(run.stderr()).toContain(advice);
        // With gRPC, Node prints a warning about an IP address as server name.
        expect(run.lines(), run.stderr()).toHaveLength(1);
      }
    });
  });
}

await describeWithServer("postgres", "postgres: over TLS", () => {
  test("locks with the right CA, and fails with a one-line error otherwise", async ({
    cli,
    folder,
    started,
  }) => {
    const server = await started("postgres");
    await requirePostgresTls(server);
    await expectTls({ cli, folder }, server.url);
  });
});

await describeWithServers(["mariadb", "mysql-8.4"], "mysql: over TLS", (name) => {
  test("locks with the right CA, and fails with a one-line error otherwise", async ({
    cli,
    folder,
    started,
  }) => {
    const args = [
      `--ssl-ca=${pem("ca.pem")}`,
      `--ssl-cert=${pem("server.pem")}`,
      `--ssl-key=${pem("server.key")}`,
      "--require-secure-transport=ON",
    ];
    const server = await started(name, { args });
    await expectTls({ cli, folder }, server.url);
  });
});

async function expectTls(tools: { readonly cli: Cli; readonly folder: string }, url: string): Promise<void> {
  const { ca, servername } = ALL;
  for (const host of ["127.0.0.1", "localhost"]) {
    const right = await lockOver(tools, url.replace("127.0.0.1", host), { ca, servername });
    expect([right.stdout(), right.stderr()]).toEqual(["locked\n", ""]);
  }
  // Another authority, and a certificate for another name.
  for (const [tls, advice] of [
    [{ servername }, "set tls.ca to its PEM file"],
    [{ ca }, "set tls.servername"],
  ] as const) {
    const wrong = await lockOver(tools, url, tls, "6s");
    expect(wrong.stderr()).toContain(advice);
    expect([await wrong.exited, wrong.stdout()]).toEqual([69, ""]);
    expect(wrong.stderr()).toMatch(/^quorum-lock: [^\n]+\n$/);
  }
  const open = await lockOver(tools, url, { rejectUnauthorized: "false" });
  expect(open.stdout()).toBe("locked\n");
  expect(open.stderr()).toMatch(/^quorum-lock: WARNING: the certificate of [^\n]+ is not verified [^\n]+\n$/);
}
