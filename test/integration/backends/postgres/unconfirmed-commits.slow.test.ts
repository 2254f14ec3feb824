/** Only a durable, acknowledged write counts as success; see `core/session/next-or-rewrite.ts`. */
import type pg from "pg";
import { acquire, ALICE, eventually, expectFault, grant, proposal } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startPgbouncer } from "../../../support/servers/start-pgbouncer.js";
import { test } from "./replication.js";

const LONG = ALICE.replace(/^\w+/, "$&~120000");

/** Cancels every commit that waits for a standby, until `request` settles. That makes the commit visible. */
async function canceling<T>(operator: pg.Client, request: Promise<T>): Promise<T> {
  let isSettled = false;
  void Promise.allSettled([request]).then(() => (isSettled = true));
  await eventually("the request has settled", async () => {
    await operator.query("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'");
    return isSettled;
  });
  return request;
}

await describeWithServer("pgbouncer", "a primary without its synchronous standby", () => {
  test.for(["directly", "through a pooler"])(
    "confirms no write, not even to a retry that finds it in place, %s",
    async (how, { postgresServer, ready, admin, reload, after }) => {
      const server = await postgresServer(["-c", "client_min_messages=error"]);
      const pooler = how === "directly" ? undefined : await startPgbouncer(server.port);
      after(() => pooler?.stop());
      const [session, operator] = [await ready(pooler ?? server), await admin(server)];
      for (const key of ["extended", "forced", "long"])
        await grant(session, key, { owner: LONG, ttlMs: 120_000 });
      const requests: readonly (() => Promise<unknown>)[] = [
        () => acquire(session, "new", { ttlMs: 120_000 }),
        () =>
          session.extend({ key: "extended", owner: LONG, ttlMs: 1_000, token: proposal(), mayHeal: false }),
        () => session.release("long", LONG),
        () => session.forceRelease("forced"),
        () => session.raiseCounter("raised", 7n),
        () => session.quarantine(),
      ];

      // The session's connection is already open, and must not follow this.
      await reload(server, "synchronous_commit", "local");
      await reload(server, "synchronous_standby_names", "nobody");

      for (const request of requests.flatMap((each) => [each, each])) {
        await eventually("it is connected", () => session.peek());
        await expectFault(canceling(operator, request()), "BACKEND_TIMEOUT");
      }
      await eventually(
        "the grant is visible",
        async () => (await session.inspect("new")).lock?.owner === ALICE,
      );
    },
  );
});
