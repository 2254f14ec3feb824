/** A server that is read-only for a while, as hosting providers do when its disk is full. */
import { expect } from "vitest";
import {
  acquire,
  ALICE,
  eventualFault,
  eventually,
  expectFault,
  grant,
  proposal,
} from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { test } from "./kit.js";

const KEYS = ["a", "b", "c", "d", "e", "f"];

await describeWithServer("postgres", "a PostgreSQL that was read-only", () => {
  test("the connections from that time are replaced, since they stay read-only", async ({
    postgresServer,
    admin,
    ready,
  }) => {
    const server = await postgresServer();
    const session = await ready(server);
    await grant(session, "held", { ttlMs: 60_000 });
    const operator = await admin(server);
    await operator.query("ALTER DATABASE postgres SET default_transaction_read_only = on");
    await operator.query(
      "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()",
    );
    expect((await eventualFault(() => acquire(session, "a"), "BACKEND_READONLY")).effect).toBe("none");
    // Uses several connections, and statements with several operations.
    await Promise.all(KEYS.map((key) => expectFault(acquire(session, key), "BACKEND_READONLY")));
    await operator.query("ALTER DATABASE postgres RESET default_transaction_read_only");
    await eventually("the pause between dials is over", () => session.peek());
    await Promise.all(KEYS.map((key) => grant(session, key)));
    const extended = { key: "held", owner: ALICE, ttlMs: 15_000, token: proposal(), mayHeal: false };
    expect((await session.extend(extended)).kind).toBe("extended");
  });
});
