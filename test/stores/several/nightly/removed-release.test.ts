/**
 * A deployment removes the files of a process whose callback later blocks. Some clients load parts of
 * themselves late.
 */
import { cpSync, existsSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createConnection } from "mysql2/promise";
import { afterAll, afterEach, beforeAll, onTestFinished, test } from "vitest";
import { runtime } from "../../../../scripts/runtimes.mjs";
import type { ServerName } from "../../../../scripts/servers.mjs";
import { DEPENDENCIES, root } from "../../../docs/package/installed.js";
import { initServers } from "../../../tools/init-servers.js";
import { describeWithServer } from "../../../tools/servers/needs.js";
import { startServer, type RunningServer } from "../../../tools/servers/start-server.js";
import { expectKept, play, SCRIPT_PATH } from "../blocked-job.js";

const DRIVERS = "ioredis redis pg mysql2 mongodb etcd3 memjs node-zookeeper-client libsql".split(" ");
const releases = mkdtempSync(join(tmpdir(), "quorum-lock-releases-"));
const release = join(releases, "old");
/** The clients are loaded by then, so a short TTL will do. */
const DEPLOYED = { release, ttlMs: 4_000, blockMs: 5_000 };

// Links wouldn't do, since Node would load the files from where they lead.
beforeAll(() => {
  const packages = withDependencies([...DEPENDENCIES, ...DRIVERS]).map((name) => `node_modules/${name}`);
  for (const path of ["package.json", "dist", SCRIPT_PATH, ...packages])
    cpSync(join(root, path), join(release, path), { recursive: true });
}, 120_000);
afterEach(() => renameSync(`${release}.removed`, release));
afterAll(() => rmSync(releases, { recursive: true }));

const CLIENTS: readonly (readonly [ServerName, ...clients: string[]])[] = [
  ["redis-7", "ioredis", "node-redis"],
  ["postgres", "pg"],
  ["mariadb", "mysql2"],
  ["mongodb-8", "mongodb"],
  ["etcd-3.5", "etcd3"],
  ["consul", "consul"],
  ["zookeeper", "zookeeper"],
  ["memcached-1.6.38", "memjs"],
];
for (const [name, ...clients] of CLIENTS) {
  await describeWithServer(name, "a callback that blocks after its release was removed", () => {
    let server: RunningServer;
    beforeAll(async () => {
      server = await startServer(name);
      await initServers([server]);
    });
    afterAll(() => server.stop());

    test.each([undefined, ...clients])("keeps its lock, with the client %s", async (client) => {
      expectKept(await play({ ...DEPLOYED, urls: [server.url], ...(client && { client }) }));
    });
  });
}

await describeWithServer("mysql-8.4", "a callback that blocks after its release was removed", (name) => {
  test("keeps its lock with a password, for which mysql2 needs another file", async () => {
    const server = await startServer(name);
    onTestFinished(() => server.stop());
    const admin = await createConnection(server.url);
    await admin.query("CREATE USER locks IDENTIFIED BY 'secret'");
    await admin.query("GRANT ALL ON *.* TO locks");
    await admin.end();

    const url = Object.assign(new URL(server.url), { username: "locks", password: "secret" });
    url.searchParams.set("allowPublicKeyRetrieval", "true");
    expectKept(await play({ ...DEPLOYED, urls: [url.href] }));
  });
});

test.each([undefined, "sqlite"])("so does one on a SQLite file, with the client %s", async (client) => {
  expectKept(await play({ ...DEPLOYED, urls: [sqliteUrl()], ...(client && { client }) }));
});

// The worker imports its modules a second time, and relies on Node to remember where they were.
test("so does one on the newest Node", async () => {
  expectKept(await play({ ...DEPLOYED, urls: [sqliteUrl()], node: await runtime("node") }));
}, 400_000);

function sqliteUrl(): string {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-blocked-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return `sqlite:${join(folder, "locks.db")}`;
}

function withDependencies(names: readonly string[]): readonly string[] {
  const manifestOf = (name: string): string => join(root, "node_modules", name, "package.json");
  const found = new Set(names);
  for (const name of found) {
    const { dependencies, optionalDependencies } = JSON.parse(readFileSync(manifestOf(name), "utf8"));
    for (const each of Object.keys({ ...dependencies, ...optionalDependencies }))
      if (existsSync(manifestOf(each))) found.add(each);
  }
  return [...found];
}
