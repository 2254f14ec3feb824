// Takes a lock through the URL of every kind of backend, as a first-time user would, and checks the error
// messages.
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { initServers } from "../../support/init-servers.js";
import { freePort } from "../../support/servers/free-port.js";
import { describeWithServer } from "../../support/servers/needs.js";
import type { RunningServer } from "../../support/servers/running-server.js";
import { startServer } from "../../support/servers/start-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { allStores } from "../backends/every/store.js";
import { test, type RunningCli } from "./running-cli.js";
import { test as guarded } from "./with-servers.js";

/** The server of each kind that has one. */
const SERVER_OF = new Map<string, ServerName>();
for (const { kind, server } of await allStores()) {
  if (server !== undefined && !SERVER_OF.has(kind)) SERVER_OF.set(kind, server);
}
/** Typical URL suffixes, as shown by providers and in the clients' documentation. */
const USUAL_END: Readonly<Record<string, string>> = {
  redis: "?family=4&db=1",
  postgres: "?sslmode=disable&application_name=app&target_session_attrs=read-write",
  mysql: "?ssl-mode=DISABLED&charset=utf8mb4",
  mongodb: "/?retryWrites=true&w=majority&appName=Cluster0&readPreference=secondaryPreferred",
  // A chroot, which must be there: the znode of the locks of the test before.
  zookeeper: "/quorum-lock",
};
/** People and health checks wait for it. */
const MAX_CHECK_MS = 60_000;
const SECRET = "s3cr3t-Zq/@:x";
const ENCODED = encodeURIComponent(SECRET);
const PRINT_TOKEN = ["sh", "-c", 'echo "$QUORUM_LOCK_TOKEN"'];

type Cli = (args: readonly string[], options?: { env?: Record<string, string> }) => RunningCli;

/** The URL with another login. */
function as(login: string, { url }: { readonly url: string }): string {
  return url.replace(/^(\w+:\/\/)(?:[^@/]*@)?/, `$1${login}@`);
}

/** Runs a command under a lock over one backend; the token that it printed. */
async function lockOver(cli: Cli, url: string, env: Record<string, string> = {}): Promise<bigint> {
  const args = ["--key", 'a key/of "some" kind', "--wait", "1m", "--", ...PRINT_TOKEN];
  const run = cli(["run", "--backend", url, ...args], { env });
  expect([await run.exited, run.stderr()]).toEqual([0, ""]);
  return BigInt(run.stdout());
}

/** The longest label: 64 bytes. */
const LONGEST = "ü".repeat(32);

/**
 * Holds a lock, while `inspect` must say who does: by default host and process, else the label. Resolves to
 * its token.
 */
async function expectHolderShown(cli: Cli, url: string, label?: string): Promise<bigint> {
  const key = 'a key/of "some" kind';
  const job = ["sh", "-c", 'echo "$QUORUM_LOCK_TOKEN"; exec sleep 60'];
  const labelled = label === undefined ? [] : ["--label", label];
  const holder = cli(["run", "--backend", url, "--key", key, ...labelled, "--", ...job]);
  await waitUntil({ what: "a holder", timeoutMs: 30_000, detail: holder.stderr }, async () =>
    holder.stdout().endsWith("\n"),
  );
  const inspected = cli(["inspect", key, "--backend", url]);
  expect([await inspected.exited, inspected.stderr()]).toEqual([0, ""]);
  expect(inspected.stdout().replaceAll("\n", " ")).toMatch(
    new RegExp(
      ` is held by ${label === undefined ? "" : `${label} on `}\\S+:\\d+ \\(owner \\w+\\) for [\\d.]+m?s;`,
    ),
  );
  holder.signal("SIGTERM");
  await holder.exited;
  return BigInt(holder.stdout());
}

async function expectHealthy(cli: Cli, url: string): Promise<void> {
  const from = performance.now();
  const check = cli(["check", "--backend", url]);
  expect([await check.exited, check.stderr()], check.stdout()).toEqual([0, ""]);
  expect(performance.now() - from).toBeLessThan(MAX_CHECK_MS);
}

/** Runs it where it must fail; the one line that it says, which never shows the secret. */
async function refusal(cli: Cli, url: string) {
  const run = cli(["run", "--backend", url, "--key", "k", "--wait", "6s", "--", "true"]);
  const code = await run.exited;
  expect(run.stderr()).toMatch(/^quorum-lock: [^\n]+\n$/);
  for (const secret of [SECRET, ENCODED, "s3cr3t"]) expect(run.stderr()).not.toContain(secret);
  return { code, line: run.stderr().trimEnd() };
}

describe("noop:", () => {
  test("runs the command, with a token, and says that nothing is locked", async ({ cli }) => {
    const run = cli(["run", "--backend", "noop:?name=nothing", "--key", "k", "--", ...PRINT_TOKEN]);
    expect(await run.exited).toBe(0);
    expect(BigInt(run.stdout())).toBeGreaterThan(0n);
    expect(run.stderr()).toMatch(
      /^quorum-lock: WARNING: noop: grants every request, so nothing is locked\n$/,
    );
  });

  test("is refused beside any other backend", async ({ cli }) => {
    const run = cli([
      "run",
      "--backend",
      "noop:",
      "--backend",
      "redis://127.0.0.1:1",
      "--key",
      "k",
      "--",
      "true",
    ]);
    expect(await run.exited).toBe(64);
    expect(run.lines().at(-1)).toMatch(/the only backend: noop grants every request/);
  });
});

test("sqlite: shows who holds a lock, and since when", async ({ cli }) => {
  const folder = await mkdtemp(join(tmpdir(), "quorum-lock-kinds-"));
  const url = `sqlite:${join(folder, "locks.db")}`;
  const first = await expectHolderShown(cli, url);
  expect(await expectHolderShown(cli, url, LONGEST)).toBeGreaterThan(first);
  await rm(folder, { recursive: true });
});

for (const [kind, name] of SERVER_OF) {
  await describeWithServer(name, `${kind} URLs`, () => {
    let server: RunningServer;
    beforeAll(async () => {
      server = await startServer(name);
      await initServers([server]);
    });
    afterAll(() => server.stop());

    test("show the holder, and lock with rising tokens, also through the usual address", async ({ cli }) => {
      const first = await expectHolderShown(cli, server.url, LONGEST);
      const usual = `${server.url}${USUAL_END[kind] ?? ""}`;
      await initServers([usual]);
      expect(await lockOver(cli, usual)).toBeGreaterThan(first);
    });

    // Redis has check.slow.test.ts.
    test.skipIf(kind === "redis")("check finds nothing wrong with a server in use", async ({ cli }) => {
      await expectHealthy(cli, server.url);
    });

    test("that are unreachable: one line, which names the host", async ({ cli }) => {
      const port = await freePort();
      const { code, line } = await refusal(cli, server.url.replace(String(server.port), String(port)));
      expect(code).toBe(69);
      expect(line).toMatch(
        new RegExp(
          `127\\.0\\.0\\.1:${port}.*Check that the server is running and reachable, and not overloaded`,
        ),
      );
    });
  });
}
const FORBIDDEN = /permission denied by its ACL.*Its user must be able to read and write/;

await describeWithServer("zookeeper", "a login at zookeeper://", () => {
  guarded("protects what it writes from everybody else", async ({ cli, started }) => {
    const server = await started("zookeeper");
    await lockOver(cli, as(`locks:${ENCODED}`, server));
    await lockOver(cli, as(`locks:${ENCODED}`, server));
    expect((await refusal(cli, server.url)).line).toMatch(FORBIDDEN);
    expect((await refusal(cli, as(`locks:${ENCODED}x`, server))).line).toMatch(FORBIDDEN);
  });
});
