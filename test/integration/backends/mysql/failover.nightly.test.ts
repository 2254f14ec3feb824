/** Failover from a primary that is demoted but goes on running, with open connections. */
import { expect } from "vitest";
import { raise } from "../../../../src/testing/conformance/stage.js";
import { mysql, mysqlLocksSchema } from "../../../../src/backends/mysql.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import {
  acquire,
  ALICE,
  BOB,
  eventually,
  expectFault,
  grant,
  proposal,
  putInService,
} from "../../../support/kit.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { startTcpProxy } from "../../../support/servers/tcp-proxy.js";
import { as, test } from "./kit.js";

function extend(session: BackendSession, key: string, mayHeal = false): ReturnType<BackendSession["extend"]> {
  return session.extend({ key, owner: ALICE, ttlMs: 1_500, token: proposal(), mayHeal });
}

await describeWithServers(
  [{ nightly: "mariadb" }, "mysql-8.4", "mysql-9"],
  "a demoted primary",
  (product) => {
    test("grants and extends nothing, although the user may write there", async ({
      mysqlServer,
      pool,
      ready,
    }) => {
      const server = await mysqlServer(product);
      const admin = pool(server);
      const table = "quorum_lock";
      const session = await ready(server);
      const fence = await grant(session, "held", { ttlMs: 60_000 });
      const rows = async (): Promise<unknown> => (await admin.query(`SELECT * FROM ${table} ORDER BY k`))[0];
      const before = await rows();
      await admin.query("SET GLOBAL read_only = 1");
      const steps: readonly (readonly [string, () => Promise<unknown>])[] = [
        ["acquire of a new key", () => acquire(session, "new")],
        ["acquire of a held key", () => acquire(session, "held", { owner: BOB })],
        ["raise", () => raise(session, { key: "held", owner: ALICE, fence, token: fence + 1n })],
        ["extend", () => extend(session, "held")],
        ["heal", () => extend(session, "gone", true)],
        ["release", () => session.release("held", ALICE)],
        ["forced release", () => session.forceRelease("held")],
        ["raiseCounter", () => session.raiseCounter("held", fence + 1n)],
        ["quarantine", () => session.quarantine()],
        ["status", () => session.status()],
      ];
      for (const [what, step] of steps) {
        const fault = await expectFault(step(), "BACKEND_READONLY", /read_only is on/);
        expect(fault.effect, what).toBe("none");
      }
      expect(await rows()).toEqual(before);
      await admin.query("SET GLOBAL read_only = 0");
      await eventually("the pause between dials is over", () => session.status());
      expect((await extend(session, "held")).kind).toBe("extended");
    });

    test.for(["test", "app"])(
      "the next connection of the user %s leads to the new primary, where old leases expire during the quarantine",
      async (user, { mysqlServer, pool, session, after }) => {
        const [old, next] = await Promise.all([
          mysqlServer(product, ["--server-id=1"]),
          mysqlServer(product, ["--server-id=2"]),
        ]);
        const [oldAdmin, nextAdmin] = [pool(old), pool(next)];
        for (const admin of [oldAdmin, nextAdmin]) {
          await admin.query("CREATE USER IF NOT EXISTS app");
          await admin.query("GRANT ALL ON test.* TO app");
        }
        const name = await startTcpProxy({ targetPort: old.port });
        after(() => name.close());
        const named = as(user, { ...old, url: old.url.replace(String(old.port), String(name.port)) });
        const opened = session(mysql(pool(named)), { maxValidityMs: 4_000 });
        await putInService(opened);
        // Uses several connections. None may stay on the old primary.
        await Promise.all(Array.from({ length: 8 }, (_, n) => grant(opened, `job-${n}`, { ttlMs: 60_000 })));

        await oldAdmin.query("SET GLOBAL read_only = 1");
        await nextAdmin.query(mysqlLocksSchema());
        const [rows] = await oldAdmin.query({ sql: "SELECT * FROM quorum_lock", rowsAsArray: true });
        await nextAdmin.query("INSERT INTO quorum_lock VALUES ?", [rows]);
        name.targetPort = next.port;

        await expectFault(extend(opened, "job-0"), "BACKEND_READONLY");
        const extensions = Array.from({ length: 8 }, (_, n) => extend(opened, `job-${n}`));
        for (const reply of await Promise.all(extensions))
          expect(reply).toMatchObject({ kind: "quarantined" });
        expect(await opened.release("job-0", ALICE)).toBe("released");
        await eventually("the quarantine is over", async () => {
          return (await opened.status()).kind === "in-service";
        });
        await grant(opened, "job-0");
        expect((await extend(opened, "job-0")).kind).toBe("extended");
        await eventually("the old primary is left alone", async () => {
          const [left] = await oldAdmin.query(
            `SELECT id FROM information_schema.PROCESSLIST WHERE user = '${user}' AND id <> CONNECTION_ID()`,
          );
          return (left as unknown[]).length === 0;
        });
      },
    );
  },
);
