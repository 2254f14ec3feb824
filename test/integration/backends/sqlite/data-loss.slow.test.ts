/** Clocks, and files that were replaced. */
import { spawnSync } from "node:child_process";
import fs, { existsSync, rmSync } from "node:fs";
import { rename, rm, writeFile } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { dirname } from "node:path";
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, vi } from "vitest";
import { sqlite, type SqliteLike } from "../../../../src/backends/sqlite.js";
import { faultOf } from "../../../../src/backends/sqlite/faults.js";
import { thisHost } from "../../../../src/backends/sqlite/host.js";
import { InvalidOptionError } from "../../../../src/core/errors/errors.js";
import { createLocker } from "../../../../src/index.js";
import { readKey } from "../../../../src/testing/conformance/one-record.js";
import {
  acquire,
  ALICE,
  BOB,
  DEPLOYMENT,
  eventually,
  expectCountersDeleted,
  expectFault,
  grant,
  putInService,
} from "../../../support/kit.js";
import { pendingWrites } from "../every/pending-writes.js";
import { test } from "./kit.js";

const HOUR_MS = 3_600_000;

async function collectGarbage(): Promise<void> {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  // Addons free their objects in the next turn.
  await setImmediate();
}

test("a container with its own boot id respects a lock until it expires by the wall clock", async ({
  path,
  onHost,
}) => {
  const one = onHost(path, { bootId: "one" });
  await putInService(one);
  await grant(one, "k", { ttlMs: 700 });
  const other = onHost(path, {
    bootId: "other",
    monotonicMs: () => performance.now(),
  });
  const refused = await acquire(other, "k", { owner: BOB });
  expect(refused.kind === "held" && (refused.remainingMs ?? 0) > 0 && (refused.remainingMs ?? 0) <= 700).toBe(
    true,
  );
  await eventually("it ended", async () => (await acquire(other, "k", { owner: BOB })).kind === "granted");
  expect((await acquire(one, "k")).kind).toBe("held");
});

test("without /proc, locks expire by the wall clock, and the health check says so", async ({
  path,
  onHost,
}) => {
  const read = vi.spyOn(fs, "readFileSync").mockImplementation(() => expect.fail("ENOENT"));
  syncBuiltinESMExports();
  const host = thisHost();
  read.mockRestore();
  syncBuiltinESMExports();
  const session = onHost(path, host);
  await putInService(session);
  await grant(session, "k");

  expect(Math.abs(host.monotonicMs() - Date.now())).toBeLessThan(60_000);
  expect((await acquire(onHost(path, {}), "k", { owner: BOB })).kind).toBe("held");
  expect((await session.checkHealth()).findings.at(-1)).toMatchObject({ level: "warning", topic: "clock" });
});

const SHIFTED = ["--user", "--map-root-user", "--fork", "--time", "--monotonic", "100000"];
const canShift = spawnSync("unshare", [...SHIFTED, "true"]).status === 0;

test.runIf(canShift)("a container with a shifted monotonic clock sees the clock of the host", () => {
  const host = new URL("../../../../dist/backends/sqlite/host.js", import.meta.url).href;
  const script = `import { thisHost } from "${host}"; console.log(thisHost().monotonicMs())`;
  const node = [process.execPath, "--input-type=module", "--eval", script];
  const { stdout } = spawnSync("unshare", [...SHIFTED, ...node], { encoding: "utf8" });
  expect(Math.abs(Number(stdout) - thisHost().monotonicMs())).toBeLessThan(60_000);
});

test("a step of the wall clock neither shortens nor lengthens a lock", async ({ path, onHost }) => {
  let stepMs = 0;
  const session = onHost(path, { wallMs: () => Date.now() + stepMs });
  await putInService(session);
  await grant(session, "k", { ttlMs: 60_000 });
  stepMs = HOUR_MS;
  expect((await acquire(session, "k", { owner: BOB })).kind).toBe("held");
  stepMs = -HOUR_MS;
  const { lock } = await session.inspect("k");
  expect(lock?.owner).toBe(ALICE);
  expect(lock?.remainingMs).toBeLessThanOrEqual(60_000);
});

test.for(["one", "other"])(
  "pauses between reading the two clocks don't shorten a lock that container %j rewrites",
  async (writer, { path, onHost }) => {
    const startedMs = Date.now();
    let elapsedMs = 0;
    let pauseMs = 0;
    const monotonicMs = (): number => (elapsedMs += pauseMs);
    const inContainer = (bootId: string) =>
      onHost(path, { bootId, monotonicMs, wallMs: () => startedMs + monotonicMs() });
    const holder = inContainer("one");
    await putInService(holder);
    const fence = await grant(holder, "k", { ttlMs: 60_000 });

    pauseMs = 1_000;
    await inContainer(writer).raiseCounter("k", fence + 1n);
    pauseMs = 0;
    elapsedMs = 59_999;
    expect((await acquire(inContainer("other"), "k", { owner: BOB })).kind).toBe("held");
  },
);

test("a deleted or replaced file counts as a data loss, even for a process that has it open", async ({
  path,
  ready,
}) => {
  const session = await ready(path);
  const first = await session.status();
  await grant(session, "k", { ttlMs: 60_000 });
  await rm(path);
  expect((await acquire(session, "k", { owner: BOB })).kind).toBe("blank");
  // That is when libsql would close the old connection.
  await collectGarbage();
  const second = await session.status();
  expect(second.identity.incarnation).not.toBe(first.identity.incarnation);
  await putInService(session);
  await rename(path, `${path}.old`);
  expect((await acquire(session, "k", { owner: BOB })).kind).toBe("blank");
});

test("a file that is deleted while it is being opened counts as a data loss", async ({
  path,
  ready,
  hooked,
  session,
}) => {
  await ready(path);
  const remove = vi.fn().mockImplementationOnce((on: SqliteLike) => {
    // Before its first read, SQLite would notice the deletion itself.
    on.exec("SELECT 1 FROM quorum_lock WHERE false");
    rmSync(path);
  });
  const database = hooked(path, (sql, on) => sql.startsWith("PRAGMA synchronous") && remove(on));

  expect((await acquire(session(sqlite(database)), "k")).kind).toBe("blank");
});

test("a dropped table counts as a data loss", async ({ path, database, ready }) => {
  const session = await ready(path);
  database(path).exec("DROP TABLE quorum_lock");

  expect((await acquire(session, "k")).kind).toBe("blank");
});

test("a swap that saw no metadata record conflicts once there is one", async ({
  path,
  database,
  ready,
  after,
}) => {
  const writes = await pendingWrites(sqlite(database(path)), after);
  await ready(path);

  expect(await writes.alone()).toBe("conflict");
});

test("a closed store doesn't open its file again", async ({ path, database }) => {
  const store = sqlite(database(path)).open(DEPLOYMENT);
  await store.close();

  await expectFault(store.checkHealth(), "BACKEND_NOT_CONNECTED", /closed/);
});

test.for([
  [new Error("EACCES: permission denied, stat"), "BACKEND_NOT_CONNECTED"],
  [null, "BACKEND_REFUSED"],
])("%s, which has no result code, is %s", ([error, code]) => {
  expect(faultOf({ backend: "b", path: "locks.db" }, error).code).toBe(code);
});

test("a file that is not a database and a missing directory have distinct errors", async ({
  path,
  database,
  session,
  after,
}) => {
  const client = database(path);
  const opened = session(sqlite(client));
  await opened.status();
  for (const each of ["", "-wal", "-shm"]) await rm(path + each, { force: true });
  await writeFile(path, "this is no database at all ".repeat(100));
  await expectFault(
    acquire(opened, "k"),
    "BACKEND_WRONG_TYPE",
    /not a database.*\(choose a different file\)$/,
  );
  const folder = dirname(path);
  await rename(folder, `${folder}-moved`);
  after(() => rm(`${folder}-moved`, { recursive: true }));
  const gone = await expectFault(
    acquire(opened, "k"),
    "BACKEND_NOT_CONNECTED",
    /cannot be opened.*give this user write access/,
  );
  expect(gone.effect).toBe("none");
  expect(gone.message).toContain(path);
});

test("a foreign table is left alone", async ({ path, database, session }) => {
  const client = database(path);
  client.exec("CREATE TABLE quorum_lock (id INTEGER); INSERT INTO quorum_lock VALUES (7)");
  const opened = session(sqlite(client));
  await expectFault(acquire(opened, "k"), "BACKEND_WRONG_TYPE", /not have the schema of a lock table/);
  expect(client.prepare("SELECT * FROM quorum_lock").all()).toEqual([{ id: 7 }]);
});

test("a network file system is refused, and the error names it", async ({ path, onHost }) => {
  const session = onHost(path, { fileSystem: () => 0x69_69 });
  await expectFault(acquire(session, "k"), "BACKEND_UNSUPPORTED", /NFS, which several hosts share/);
});

test.for([
  ["FUSE", 0x65_73_55_46, true],
  ["an unknown file system", undefined, false],
] as const)("%s (%s) is accepted, with a warning: %s", async ([, type, warns], { path, onHost }) => {
  const { findings } = await onHost(path, { fileSystem: () => type }).checkHealth();
  expect(findings.some(({ text }) => text.includes("another host may share"))).toBe(warns);
});

test.for([{ synchronous: "off" }, { table: "main.locks" }])(
  "%j is refused",
  (options, { path, database }) => {
    expect(() => sqlite(database(path), options as never)).toThrow(InvalidOptionError);
  },
);

test("a database in memory and other values are refused at once", async ({ database }) => {
  expect(() => sqlite(database(":memory:"))).toThrow(InvalidOptionError);
  expect(() => sqlite({} as never)).toThrow(/an open database from better-sqlite3, libsql or node:sqlite/);
});

test("counters are deleted after their retention, but never live locks or the metadata record", async ({
  path,
  database,
  ready,
}) => {
  const session = await ready(path, { deployment: { tokenRetentionMs: 300 } });
  const client = database(path);
  await expectCountersDeleted("SQLite", session, async () =>
    client.prepare("SELECT 1 FROM quorum_lock").all(),
  );
});

test("a purge keeps a counter whose retention has just been prolonged", async ({
  path,
  database,
  ready,
  hooked,
  after,
}) => {
  await ready(path);
  const other = database(path);
  other.exec(
    "INSERT INTO quorum_lock (key, counter, written_wall_ms, retain_until_wall_ms) VALUES (x'6c', 7, 1, 1), (x'6d', 8, 1, 1)",
  );
  const counters = () => other.prepare("SELECT counter FROM quorum_lock WHERE key > x''").all();
  const prolong = `UPDATE quorum_lock SET retain_until_wall_ms = ${Date.now() + 600_000} WHERE counter = 7`;
  // The first sweep is due a second after the store is opened.
  const now = vi.spyOn(performance, "now").mockReturnValue(-1_000);
  const backend = sqlite(hooked(path, (sql) => sql.startsWith("BEGIN") && other.exec(prolong)));
  const store = backend.open(DEPLOYMENT);
  after(() => store.close());
  now.mockRestore();

  await readKey(store, "k", { mayLockForMs: undefined });
  await eventually("it has purged", async () => counters().length < 2);
  expect(counters()).toEqual([{ counter: 7 }]);
});

test("a quarantine under a clock that was ahead begins again when the clock is corrected", async ({
  path,
  onHost,
}) => {
  let aheadMs = 2 * HOUR_MS;
  const session = onHost(path, { wallMs: () => Date.now() + aheadMs });
  await session.quarantine();
  const before = await acquire(session, "k", { owner: ALICE });
  aheadMs = 0;
  const reply = await acquire(session, "k", { owner: ALICE });
  expect(reply).toMatchObject({
    kind: "quarantined",
    identity: { incarnation: before.identity.incarnation },
  });
  expect("remainingMs" in reply && reply.remainingMs).toBeLessThanOrEqual(DEPLOYMENT.quarantineMs + 2);
});

test("a read-only request creates neither the table nor the file", async ({ path, database, session }) => {
  const client = database(path);
  const opened = session(sqlite(client));
  client.exec("CREATE TABLE somebody_elses (a)");
  expect(await opened.peek()).toEqual({ kind: "blank" });
  expect(await opened.inspect("k")).toEqual({ lock: undefined, counter: 0n });
  expect(await opened.list({ prefix: "", cursor: undefined, pageSize: 10 })).toMatchObject({ keys: [] });
  await opened.checkHealth();
  expect(client.prepare("SELECT name FROM sqlite_master").all()).toEqual([{ name: "somebody_elses" }]);
  await rm(path);
  expect(await opened.peek()).toEqual({ kind: "blank" });
  expect(existsSync(path)).toBe(false);
});

test("the health check notices a file that has become read-only", async ({ path, database, hooked }) => {
  await using writer = createLocker({ backends: [sqlite(database(path))] });
  await writer.admin.bootstrap();
  // File permissions wouldn't stop root.
  const readOnly = hooked(path, (_, on) => on.prepare("PRAGMA query_only = 1").run());
  await using reader = createLocker({ backends: [sqlite(readOnly)] });

  expect(await writer.admin.checkHealth()).toMatchObject([{ writeDenial: undefined }]);
  expect(await reader.admin.checkHealth()).toMatchObject([{ writeDenial: { code: "BACKEND_READONLY" } }]);
});
