/** A release doesn't wait for the disk, so a crash can lose it. */
import { expect } from "vitest";
import type pg from "pg";
import { postgres } from "../../../../src/backends/postgres.js";
import { readKey, swapKey } from "../../../../src/testing/conformance/one-record.js";
import { acquire, ALICE, BOB, DEPLOYMENT, eventually, grant } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { test as baseTest } from "./kit.js";

/** No other transaction may flush the log, or take the next transaction id. */
const QUIET = ["-c", "autovacuum=off"];

/** From now on, only a commit that waits for the disk writes the log. */
async function stopWalWriter(client: pg.Client): Promise<void> {
  const { rows } = await client.query<{ pid: number }>(
    "SELECT pid FROM pg_stat_activity WHERE backend_type IN ('walwriter', 'background writer')",
  );
  for (const { pid } of rows) process.kill(pid, "SIGSTOP");
}

async function writerOf(client: pg.Client, key: string): Promise<unknown> {
  return (await client.query("SELECT xmin::text FROM quorum_lock WHERE key = $1", [Buffer.from(key)]))
    .rows[0];
}

/**
 * A server that no longer flushes in the background, and a second client that stalls between a read and its
 * write.
 */
const test = baseTest.extend("unflushed", async ({ postgresServer, ready, admin, pool, after }) => {
  const server = await postgresServer(QUIET);
  const session = await ready(server);
  const stalled = postgres(pool(server)).open(DEPLOYMENT);
  after(() => stalled.close());
  const before = await admin(server);
  await stopWalWriter(before);
  return { server, session, stalled, before };
});

await describeWithServer("postgres", "a PostgreSQL that crashes just after a release", () => {
  test("keeps that key locked, but loses neither a forced release nor a release that a grant has followed", async ({
    postgresServer,
    ready,
    admin,
  }) => {
    const server = await postgresServer(QUIET);
    const session = await ready(server);
    for (const key of ["regranted", "forced", "released"]) await grant(session, key);
    await stopWalWriter(await admin(server));

    await session.release("regranted", ALICE);
    const fence = await grant(session, "regranted", { owner: BOB });
    await session.forceRelease("forced");
    expect(await session.release("released", ALICE)).toBe("released");
    await server.restart("kept");

    await eventually("it is back", () => session.status());
    expect((await session.inspect("regranted")).lock).toMatchObject({ owner: BOB, fence });
    expect((await session.inspect("forced")).lock).toBeUndefined();
    expect((await session.inspect("released")).lock?.owner).toBe(ALICE);
  });

  test("rejects a write that is based on the lost release, although a grant has reused its transaction id", async ({
    unflushed: { server, session, stalled, before },
    admin,
  }) => {
    await grant(session, "k", { ttlMs: 2_000 });
    await session.release("k", ALICE);
    const seen = await readKey(stalled, "k", { mayLockForMs: 1_000 });
    const releasedBy = await writerOf(before, "k");
    await server.restart("kept");

    await eventually(
      "Bob has the key",
      async () => (await acquire(session, "k", { owner: BOB })).kind === "granted",
    );
    expect(await writerOf(await admin(server), "k"), "the scenario needs the same id").toEqual(releasedBy);

    await eventually("it is connected again", () => stalled.read([], { mayLockForMs: undefined }));
    const next = { lock: undefined, counter: 1n, retainUntil: 0 };
    expect(await swapKey(stalled, "k", next, { seen, underMetadata: true })).toBe("conflict");
  });
});

await describeWithServer("postgres", "a PostgreSQL that crashes just after a waiter has joined", () => {
  test("rejects a write that is based on the lost ticket, although an extension has reused its transaction id", async ({
    unflushed: { server, session, stalled, before },
    admin,
  }) => {
    const token = await grant(session, "k", { ttlMs: 15_000 });
    const ticket = { id: "1", since: 1n, waitsMs: 1_000 };
    await session.acquire({ key: "k", owner: BOB, ttlMs: 1_000, proposal: 1n, ticket });
    const seen = await readKey(stalled, "k", { mayLockForMs: 1_000 });
    const joinedBy = await writerOf(before, "k");
    await server.restart("kept");

    await eventually("it is extended", () =>
      session.extend({ key: "k", owner: ALICE, ttlMs: 15_000, token, mayHeal: false }),
    );
    expect(await writerOf(await admin(server), "k"), "the scenario needs the same id").toEqual(joinedBy);

    // This write would undo the extension.
    await eventually("it is connected again", () => stalled.read([], { mayLockForMs: undefined }));
    const old = seen.key?.value ?? expect.fail("no row");
    expect(await swapKey(stalled, "k", old, { seen, underMetadata: true })).toBe("conflict");
  });
});
