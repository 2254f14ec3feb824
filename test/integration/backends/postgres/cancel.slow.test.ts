/** Our own cancel request, on a real server. */
import { readFileSync } from "node:fs";
import { expect } from "vitest";
import { Sockets } from "../../../../src/backends/connection/sockets.js";
import { cancelStatement } from "../../../../src/backends/postgres/cancel.js";
import type { OwnClient } from "../../../../src/backends/postgres/client.js";
import { cancelKeyOf } from "../../../../src/backends/postgres/internals.js";
import { serverOf } from "../../../../src/backends/postgres/server.js";
import { eventually } from "../../../support/kit.js";
import { certificate, requirePostgresTls } from "../../../support/servers/certificates.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startTcpProxy } from "../../../support/servers/tcp-proxy.js";
import { test } from "./kit.js";

const QUERY_CANCELED = "57014";

await describeWithServer("postgres", "a cancel request", () => {
  test.for([false, true])(
    "ends a statement, and is encrypted like its connection (TLS: %s)",
    async (usesTls, { postgresServer, admin, pool, after }) => {
      const running = await postgresServer();
      const operator = await admin(running);
      if (usesTls) await requirePostgresTls(running, { needsClientCertificate: true });
      const proxy = await startTcpProxy({ targetPort: running.port });
      const sockets = new Sockets();
      after(() => (sockets.close("destroy"), proxy.close()));

      const [ca, cert, key] = ["ca.pem", "client.pem", "client.key"].map((name) =>
        readFileSync(certificate(name)),
      );
      const url = running.url.replace(`:${running.port}`, `:${proxy.port}`);
      const server = serverOf(
        pool({ url }, { ssl: usesTls && { ca, cert, key, servername: "locks.internal" } }),
      );
      let busy!: OwnClient;
      await eventually("the server has reloaded its settings", async () => {
        busy = server.make({}, sockets);
        busy.on("error", () => undefined);
        await busy.connect();
      });
      const outcome = busy.query({ text: "SELECT pg_sleep(600)" }).catch((error: unknown) => error);
      await eventually("the statement runs", async () => {
        const { rowCount } = await operator.query(
          "SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep'",
        );
        return rowCount === 1;
      });

      proxy.record();
      await cancelStatement(busy, server.make({}, sockets), sockets);
      expect(await outcome).toMatchObject({ code: QUERY_CANCELED });
      const secret = Buffer.alloc(4);
      secret.writeInt32BE(cancelKeyOf(busy).secretKey ?? 0);
      expect(proxy.sent().includes(secret)).toBe(!usesTls);
    },
  );
});
