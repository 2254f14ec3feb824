/** Restarts of the host, clocks, and files that were replaced. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { rename, rm, writeFile } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { dirname } from "node:path";
import { expect, vi } from "vitest";
import { sqlite } from "../../../src/backends/sqlite.js";
import { thisHost } from "../../../src/backends/sqlite/host.js";
import { InvalidOptionError } from "../../../src/errors/errors.js";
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
} from "../../tools/kit.ts";
import { test } from "./kit.ts";

const HOUR_MS = 3_600_000;

test("after a restart of the host all locks are free and all counters remain", async ({ path, onHost }) => {
  const wallMs = (): number => Date.now();
  const before = onHost(path, { bootId: "first", monotonicMs: () => HOUR_MS + performance.now(), wallMs });
  await putInService(before);
  const fence = await grant(before, "k", { ttlMs: 60_000 });
  expect((await acquire(before, "k", { owner: BOB })).kind).toBe("held");
  // The monotonic clock begins again. By its value the lock would last for another hour.
  const bootedAt = Date.now();
  const after = onHost(path, {
    bootId: "second",
    monotonicMs: () => performance.now(),
    wallMs,
    bootedAtWallMs: () => bootedAt,
  });
  expect((await after.status()).kind).toBe("in-service");
  expect((await after.inspect("k")).lock).toBeUndefined();
  expect(await grant(after, "k", { owner: BOB })).toBeGreaterThan(fence);
  expect((await after.inspect("k")).lock?.remainingMs).toBeLessThan(HOUR_MS);
});

test("a wrong wall clock before a restart of the host cannot make old locks last longer", async ({
  path,
  onHost,
}) => {
  const before = onHost(path, { bootId: "first" });
  await putInService(before);
  await grant(before, "k", { ttlMs: 60_000 });
  const bootedAt = Date.now() + 10;
  const after = onHost(path, { bootId: "second", bootedAtWallMs: () => bootedAt });
  expect((await acquire(after, "k", { owner: BOB })).kind).toBe("granted");
});

test("a container with its own boot id respects a lock until it expires by the wall clock", async ({
  path,
  onHost,
}) => {
  const one = onHost(path, { bootId: "one" });
  await putInService(one);
  const bootedAt = Date.now() - HOUR_MS;
  await grant(one, "k", { ttlMs: 700 });
  const other = onHost(path, {
    bootId: "other",
    monotonicMs: () => performance.now(),
    bootedAtWallMs: () => bootedAt,
  });
  const refused = await acquire(other, "k", { owner: BOB });
  expect(refused.kind === "held" && (refused.remainingMs ?? 0) > 0 && (refused.remainingMs ?? 0) <= 700).toBe(
    true,
  );
  await eventually("it ended", async () => (await acquire(other, "k", { owner: BOB })).kind === "granted");
  expect((await acquire(one, "k")).kind).toBe("held");
});

test.runIf(process.platform === "linux")(
  "a container that shows its own uptime respects a lock that is older than the container",
  async ({ path, onHost, after }) => {
    const one = onHost(path, { bootId: "one" });
    await putInService(one);
    await grant(one, "k", { ttlMs: 60_000 });
    const uptime = vi.spyOn(os, "uptime").mockReturnValue(0);
    syncBuiltinESMExports();
    after(() => {
      uptime.mockRestore();
      syncBuiltinESMExports();
    });
    const other = onHost(path, { bootId: "other" });
    expect((await acquire(other, "k", { owner: BOB })).kind).toBe("held");
  },
);

const SHIFTED = ["--user", "--map-root-user", "--fork", "--time", "--monotonic", "100000"];
const canShift = spawnSync("unshare", [...SHIFTED, "true"]).status === 0;

test.runIf(canShift)("a container with a shifted monotonic clock sees the clock of the host", () => {
  const host = new URL("../../../dist/backends/sqlite/host.js", import.meta.url).href;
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

test("a deleted or replaced file counts as a data loss, even for a process that has it open", async ({
  path,
  ready,
}) => {
  const session = await ready(path);
  const first = await session.status();
  await grant(session, "k", { ttlMs: 60_000 });
  await rm(path);
  expect((await acquire(session, "k", { owner: BOB })).kind).toBe("quarantined");
  const second = await session.status();
  expect(second.identity.incarnation).not.toBe(first.identity.incarnation);
  await putInService(session);
  await rename(path, `${path}.old`);
  expect((await acquire(session, "k", { owner: BOB })).kind).toBe("quarantined");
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

test("a quarantine under a clock that was ahead begins again when the clock is corrected", async ({
  path,
  onHost,
}) => {
  let aheadMs = 2 * HOUR_MS;
  const session = onHost(path, { wallMs: () => Date.now() + aheadMs });
  const before = await acquire(session, "k", { owner: ALICE });
  aheadMs = 0;
  const reply = await acquire(session, "k", { owner: ALICE });
  expect(reply).toMatchObject({ kind: "quarantined", identity: before.identity });
  expect("remainingMs" in reply && reply.remainingMs).toBeLessThanOrEqual(DEPLOYMENT.quarantineMs + 2);
});

test("a read-only request creates neither the table nor the file", async ({ path, database, session }) => {
  const client = database(path);
  const opened = session(sqlite(client));
  client.exec("CREATE TABLE somebody_elses (a)");
  expect(await opened.peek()).toEqual({ kind: "unused" });
  expect(await opened.inspect("k")).toEqual({ lock: undefined, counter: 0n });
  expect(await opened.list({ prefix: "", cursor: undefined, pageSize: 10 })).toMatchObject({ keys: [] });
  await opened.checkHealth();
  expect(client.prepare("SELECT name FROM sqlite_master").all()).toEqual([{ name: "somebody_elses" }]);
  await rm(path);
  expect(await opened.peek()).toEqual({ kind: "unused" });
  expect(existsSync(path)).toBe(false);
});
