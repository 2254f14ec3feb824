/** Without compaction, etcd's history fills its quota. */
import { expect } from "vitest";
import { eventually, grant } from "../../../tools/kit.js";
import { describeWithServer } from "../../../tools/servers/needs.js";
import { looking, test, TTL_MS } from "../kit.js";

await describeWithServer("etcd-3.5", "an etcd that is never compacted", () => {
  test("gets a warning while it still grants locks, and the remedy ends the warning", async ({
    server,
    inService,
    after,
  }) => {
    const running = await server("etcd-3.5", { args: ["--unsafe-no-fsync"] });
    const session = await inService(running);
    const admin = looking(running);
    after(() => admin.close());
    const findings = async () =>
      (await session.checkHealth()).findings.filter(({ topic }) => topic === "storage");
    async function addHistory(mebibytes: number): Promise<void> {
      for (let i = 0; i < mebibytes; i++) await admin.put("filler").value(Buffer.alloc(2 ** 20));
    }

    await addHistory(800);
    expect(await findings()).toEqual([]);

    await addHistory(250);
    await eventually("etcd has written its database", async () => (await findings()).length > 0);
    expect(await findings()).toMatchObject([
      { level: "warning", remedy: expect.stringMatching(/compaction/) },
    ]);
    await grant(session, "key", { ttlMs: TTL_MS });

    const { header } = await admin.get("filler").exec();
    await admin.kv.compact({ revision: header.revision, physical: true });
    await admin.maintenance.defragment();
    expect(await findings()).toEqual([]);
  });
});
