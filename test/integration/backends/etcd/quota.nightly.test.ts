/** Without compaction, etcd's history fills its quota. */
import { readFileSync } from "node:fs";
import { expect } from "vitest";
import { readQuotaBytes } from "../../../../src/backends/etcd/quota.js";
import { grant } from "../../../support/kit.js";
import { certificate, startTlsProxy } from "../../../support/servers/certificates.js";
import { describeWithServer, describeWithServers } from "../../../support/servers/needs.js";
import { looking, test, TTL_MS } from "./kit.js";

await describeWithServer("etcd-3.5", "an etcd that is never compacted", () => {
  test("is a problem while it still grants locks, and the remedy ends the problem", async ({
    server,
    inService,
    after,
  }) => {
    const running = await server("etcd-3.5", { args: [`--quota-backend-bytes=${100 * 2 ** 20}`] });
    const session = await inService(running);
    const admin = looking(running);
    after(() => admin.close());
    const findings = async () =>
      (await session.checkHealth()).findings.filter(({ topic }) => topic === "storage");
    async function addHistory(mebibytes: number): Promise<void> {
      for (let i = 0; i < mebibytes; i++) await admin.put("filler").value(Buffer.alloc(2 ** 20));
    }

    await addHistory(60);
    expect(await findings()).toEqual([]);

    // The database's overhead depends on timing, so no fixed amount is sure to stay below the quota.
    while ((await findings()).length === 0) await addHistory(1);
    expect(await findings()).toMatchObject([
      { level: "problem", remedy: expect.stringMatching(/compaction/) },
    ]);
    await grant(session, "key", { ttlMs: TTL_MS });

    const { header } = await admin.get("filler").exec();
    await admin.kv.compact({ revision: header.revision, physical: true });
    await admin.maintenance.defragment();
    expect(await findings()).toEqual([]);
  });
});

await describeWithServers(["etcd-3.4", "etcd-3.5"], "the default quota", (name) => {
  test("is read with the client's certificates", async ({ server, client, after }) => {
    const proxy = await startTlsProxy((await server(name)).port);
    after(() => proxy.stop());
    const secure = client(proxy, {
      hosts: `https://127.0.0.1:${proxy.port}`,
      credentials: {
        rootCertificate: readFileSync(certificate("ca.pem")),
        certChain: readFileSync(certificate("client.pem")),
        privateKey: readFileSync(certificate("client.key")),
      },
      grpcOptions: { "grpc.ssl_target_name_override": "locks.internal" },
    });
    expect(await readQuotaBytes(secure)).toBe(2 ** 31);
  });
});
