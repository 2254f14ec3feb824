/** A host sends all its SQL statements on one connection, so nothing may occupy that connection for long. */
import { expect } from "vitest";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { acquire, ALICE, checkFault, eventually, grant, timed } from "../../../support/kit.js";
import type { TcpProxy } from "../../../support/servers/tcp-proxy.js";

/** `session` has default options, and is the only client of `proxy`. */
export async function expectOneConnection(session: BackendSession, proxy: TcpProxy): Promise<void> {
  const before = proxy.dials;
  for (let round = 0; round < 10; round++) {
    await Promise.all([grant(session, `k${round}`), session.inspect("k0"), session.status()]);
  }
  expect(proxy.dials).toBe(before);
  await eventually("one connection is open", async () => proxy.connections === 1);
}

/** `lockRows` locks the rows of these keys in a transaction that stays open. */
export async function expectRenewalsBesideLockedRows(
  session: BackendSession,
  lockRows: (keys: readonly string[]) => Promise<unknown>,
): Promise<void> {
  const stuck = Array.from({ length: 8 }, (_, i) => `stuck${i}`);
  for (const key of stuck) await grant(session, key).then(() => session.release(key, ALICE));
  const token = await grant(session, "mine", { ttlMs: 15_000 });
  await lockRows(stuck);

  let isBlocked = true;
  const blocked = Promise.all(stuck.map((key) => timed(acquire(session, key)))).finally(
    () => (isBlocked = false),
  );
  // oxlint-disable-next-line no-unmodified-loop-condition -- the promise above sets it
  while (isBlocked) {
    const reply = await session.extend({ key: "mine", owner: ALICE, ttlMs: 15_000, token, mayHeal: false });
    expect(reply.kind).toBe("extended");
  }
  for (const { error } of await blocked) checkFault(error, "BACKEND_BUSY", /locked the row/);
}

/** `stall` makes the server hold up writes, and resolves to a function that lets them go on. */
export async function expectStalledWriteIsKept(
  session: BackendSession,
  proxy: TcpProxy,
  stall: () => Promise<() => Promise<unknown>>,
): Promise<void> {
  await grant(session, "before");
  const resume = await stall();
  const before = { dials: proxy.dials, connections: proxy.connections };
  const stalled = timed(grant(session, "stalled", { ttlMs: 15_000 }));

  await eventually("a backup connection has connected", async () => proxy.dials > before.dials);
  await eventually("the backup connection has left", async () => proxy.connections <= before.connections);
  await resume();
  expect((await stalled).error).toBeUndefined();
}
