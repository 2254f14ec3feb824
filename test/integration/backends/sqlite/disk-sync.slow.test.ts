/** Which writes wait for the disk. A power failure may lose all others. */
import { dirname } from "node:path";
import Database from "libsql";
import { expect, vi } from "vitest";
import { fakeRealTime } from "../../../support/vitest/fake-real-time.js";
import { sqlite } from "../../../../src/backends/sqlite.js";
import { thisHost } from "../../../../src/backends/sqlite/host.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { ALICE, eventually, expectFault, grant, putInService } from "../../../support/kit.js";
import { test } from "./kit.js";

/** A counter that is ahead of the clock has to be synced. */
function raiseAhead(session: BackendSession, key: string): Promise<unknown> {
  return session.raiseCounter(key, BigInt(Date.now() + 86_400_000) * 1000n);
}

/** A real disk that records its syncs. */
function recordingDisk(): { readonly synced: string[]; readonly sync: (path: string) => Promise<void> } {
  const synced: string[] = [];
  const { sync } = thisHost();
  return { synced, sync: (path) => sync(path).then(() => void synced.push(path)) };
}

test("the metadata record and counters that are ahead of the clock are synced, and ordinary locks are not", async ({
  path,
  onHost,
}) => {
  const { synced, sync } = recordingDisk();
  const session = onHost(path, { sync });
  await putInService(session);
  const syncsOf = async (write: () => Promise<unknown>): Promise<readonly string[]> => {
    synced.length = 0;
    await write();
    return [...synced];
  };
  const log = [`${path}-wal`];

  expect(await syncsOf(() => grant(session, "k"))).toEqual([]);
  expect(await syncsOf(() => session.release("k", ALICE))).toEqual([]);
  expect(await syncsOf(() => raiseAhead(session, "k"))).toEqual(log);
  expect(await syncsOf(() => grant(session, "k"))).toEqual(log);
  expect(await syncsOf(() => session.release("k", ALICE))).toEqual([]);
  expect(await syncsOf(() => session.quarantine())).toEqual(log);
});

test("without a write-ahead log, the deletion of the rollback journal is synced", async ({
  path,
  database,
  onHost,
}) => {
  database(path).exec("CREATE TABLE customers (id)");
  const { synced, sync } = recordingDisk();

  await onHost(path, { sync }).status();

  expect(synced).toEqual([dirname(path)]);
});

test('with synchronous: "full", that deletion is synced for locks too', async ({ path, after, session }) => {
  const opened: Database.Database[] = [];
  class Recording extends Database {
    constructor(file: string) {
      super(file);
      opened.push(this);
    }
  }
  const database = new Recording(path);
  after(() => database.close());

  await session(sqlite(database, { synchronous: "full" })).status();

  const EXTRA = 3;
  expect(opened.at(-1)?.prepare("PRAGMA synchronous").all()).toEqual([{ synchronous: EXTRA }]);
});

test("a slow disk delays a raised counter but no lock, and writes that miss a sync share the next one", async ({
  path,
  ready,
  onHost,
}) => {
  await ready(path);
  const finishSync: (() => void)[] = [];
  const session = onHost(path, { sync: () => new Promise((resolve) => void finishSync.push(resolve)) });
  const written: string[] = [];
  const write = (key: string): Promise<unknown> => raiseAhead(session, key).then(() => written.push(key));

  const first = write("first");
  await eventually("a sync has started", async () => finishSync.length > 0);
  const later = [write("second"), write("third")];
  await grant(session, "k");
  await session.release("k", ALICE);
  expect([written, finishSync.length]).toEqual([[], 1]);

  finishSync[0]?.();
  await first;
  await eventually("the next sync has started", async () => finishSync.length > 1);
  expect(written).toEqual(["first"]);

  finishSync[1]?.();
  await Promise.all(later);
  expect(finishSync).toHaveLength(2);
});

test("a write whose sync fails has an unknown effect, and the next write tries again", async ({
  path,
  ready,
  onHost,
}) => {
  await ready(path);
  const errors = [new Error("EIO: i/o error, fsync")];
  const session = onHost(path, {
    async sync() {
      const error = errors.pop();
      if (error !== undefined) throw error;
    },
  });

  await expectFault(raiseAhead(session, "k"), "BACKEND_DISCONNECTED", /synced to disk.*EIO/);
  await raiseAhead(session, "k");
});

test("a write whose sync hangs times out after a minute", async ({ path, ready, onHost }) => {
  await ready(path);
  fakeRealTime({ toFake: ["setTimeout", "clearTimeout"] });
  const session = onHost(path, { sync: () => new Promise(() => void vi.advanceTimersByTime(60_000)) });

  await expectFault(raiseAhead(session, "k"), "BACKEND_TIMEOUT", /within 1m/);
});
