/** What a real etcd refuses when it is full. */
import { expect } from "vitest";
import { etcd } from "../../../src/backends/etcd.js";
import { acquire, ALICE, BOB, eventually, expectFault, grant } from "../../tools/kit.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import type { EtcdName } from "../../tools/servers/start-etcd.js";
import { looking, test, TTL_MS } from "./kit.js";

const MORE = { ttlMs: TTL_MS };

export async function describeFaults(name: EtcdName): Promise<void> {
  await describeWithServer(name, "an etcd that hangs or dies", () => {
    test("a full etcd releases locks but grants none, and the health check says why", async ({
      server,
      inService,
      client,
      session: openSession,
      after,
    }) => {
      const running = await server(name, { args: ["--quota-backend-bytes", String(200_000)] });
      const session = await inService(running);
      await grant(session, "k", MORE);
      await grant(session, "kept", MORE);
      const operator = openSession(etcd(client(running)));
      // The session remembers the version of this lock, and will release it without a read.
      await grant(session, "taken", MORE);
      await operator.forceRelease("taken");
      await grant(operator, "taken", { ...MORE, owner: BOB });
      const filler = looking(running);
      after(() => filler.close());
      await eventually("the quota is used up", async () =>
        filler
          .put("filler")
          .value("x".repeat(30_000))
          .then(
            () => false,
            (error: Error) => error.message.includes("space exceeded"),
          ),
      );
      await expectFault(
        acquire(session, "other", MORE),
        "BACKEND_OUT_OF_MEMORY",
        /storage quota is exceeded/,
      );
      expect(await session.release("k", ALICE)).toBe("released");
      expect((await session.inspect("k")).lock).toBeUndefined();
      expect(await session.release("taken", ALICE)).toBe("not-owner");
      expect((await operator.inspect("kept")).lock?.owner).toBe(ALICE);
      expect(await operator.forceRelease("kept")).toBe(true);
      const { findings } = await session.checkHealth();
      expect(findings).toContainEqual(
        expect.objectContaining({
          level: "problem",
          topic: "storage",
          text: expect.stringMatching(/NOSPACE/),
        }),
      );
      // What it advises helps.
      const admin = looking(running);
      after(() => admin.close());
      const { header } = await admin.get("filler").exec();
      await admin.kv.compact({ revision: header.revision, physical: true });
      await admin.maintenance.defragment();
      const { alarms } = await admin.maintenance.alarm({ action: "Get" });
      for (const raised of alarms) await admin.maintenance.alarm({ action: "Deactivate", ...raised });
      await grant(session, "other", MORE);
    });
  });
}
