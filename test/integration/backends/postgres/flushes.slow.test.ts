/**
 * A statement keeps its rows locked until its commit is on disk. So waiters must not flush, and grants must.
 */
import { expect } from "vitest";
import { postgres } from "../../../../src/backends/postgres.js";
import { openSession } from "../../../../src/core/session/session.js";
import { READ_ONLY } from "../../../../src/core/session/session-metadata.js";
import { lockWrite } from "../../../../src/core/store/records.js";
import { readKey } from "../../../../src/testing/conformance/one-record.js";
import { EMPTY_RECORD } from "../../../../src/core/protocol/lock-record.js";
import { ALICE, BOB, DEPLOYMENT, grant, proposal } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { changed } from "../../../support/vitest/changed.js";
import { test as baseTest } from "./kit.js";

/**
 * Records how each insert or update would commit. Statement triggers run after the whole query, even if it
 * changed nothing.
 */
const RECORD_COMMITS = `CREATE TABLE commits (setting text);
  CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO public.commits VALUES (current_setting('synchronous_commit')); RETURN NULL;
  END $$;
  CREATE TRIGGER record AFTER INSERT OR UPDATE ON quorum_lock FOR EACH STATEMENT EXECUTE FUNCTION record()`;

const test = baseTest.extend("observed", async ({ inUse, pool, after }) => {
  const { server, session, client } = await inUse();
  const backend = postgres(pool(server));
  const store = backend.open(DEPLOYMENT);
  const slowPath = openSession({ ...backend, open: () => changed(store, { fast: undefined }) }, DEPLOYMENT);
  after(() => slowPath.close());
  await client.query(RECORD_COMMITS);

  async function flushes(write: () => Promise<unknown>): Promise<boolean> {
    await client.query("TRUNCATE commits");
    await write();
    const { rows } = await client.query<{ setting: string }>("SELECT setting FROM commits");
    expect(rows).not.toEqual([]);
    return rows.some(({ setting }) => setting !== "off");
  }
  return { session, store, slowPath, client, flushes };
});

await describeWithServer("postgres", "a commit", () => {
  test("waits for the disk if it grants a lock or raises a counter", async ({
    observed: { session, slowPath, flushes },
  }) => {
    expect(await flushes(() => grant(session, "fast"))).toBe(true);
    expect(await flushes(() => grant(slowPath, "slow"))).toBe(true);
    expect(await flushes(() => Promise.all(["a", "b"].map((key) => grant(slowPath, key))))).toBe(true);
    expect(await flushes(() => session.raiseCounter("raised", 7n))).toBe(true);
  });

  test("doesn't wait if it only adds or removes a ticket", async ({
    observed: { session, slowPath, flushes },
  }) => {
    await grant(session, "k");
    const ticket = { id: "1", since: 1n, waitsMs: 10_000 };
    const request = { key: "k", owner: BOB, ttlMs: 1_000, proposal: proposal(), ticket };
    for (const waiter of [session, slowPath]) {
      expect(await flushes(() => waiter.acquire(request))).toBe(false);
      expect(await flushes(async () => waiter.leave?.("k", ticket.id))).toBe(false);
    }
  });

  test("doesn't wait if it has lost its comparison, and a batch leaves such a row unlocked", async ({
    observed: { session, store, client, flushes },
  }) => {
    await grant(session, "k");
    const seen = await readKey(store, "k", READ_ONLY);
    await session.release("k", ALICE);
    const stale = lockWrite("k", EMPTY_RECORD, seen);
    const condition = { seen, underMetadata: false };

    expect(await flushes(() => store.write([stale, { ...stale, name: "deleted" }], condition))).toBe(false);
    const { rows } = await client.query("SELECT xmax::text FROM quorum_lock WHERE key = 'k'");
    expect(rows).toEqual([{ xmax: "0" }]);
    expect(await flushes(() => store.write([stale], condition))).toBe(false);
  });
});
