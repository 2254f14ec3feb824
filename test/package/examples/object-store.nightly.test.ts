/** The example adapter: the conformance list, and a quorum of it. */
import { describe, expect, test } from "vitest";
import { membershipOf, toStored } from "../../../src/core/protocol/membership.js";
import { openSession } from "../../../src/core/session/session.js";
import { createLocker } from "../../../src/core/api/create-locker.js";
import { objectStore } from "../../../examples/backends/object-store.js";
import { itConforms } from "../../integration/backends/every/conformance.js";
import { startTinyObjectStore } from "./tiny-object-store.js";

const DEPLOYMENT = {
  list: { id: "test", servers: ["a", "b", "c"], durable: 0, quorum: 2 },
  maxValidityMs: 60_000,
  clockSkewMs: 60_000,
  quarantineMs: 61_000,
  tokenRetentionMs: 3_600_000,
  restartGuard: "on",
} as const;

describe("object-store: conformance", () => {
  itConforms({
    async start() {
      const server = await startTinyObjectStore();
      const { port } = new URL(server.url);
      const restart = async (): Promise<void> => server.wipe();
      return { port: Number(port), url: server.url, dir: "", keepsData: false, restart, stop: server.close };
    },
    connect: ({ port, place }) => objectStore(`http://127.0.0.1:${port}/${place}`),
    takesLoad: false,
  });
});

describe("the example adapter over object stores", () => {
  test("makes a quorum of three, of which one is gone", async () => {
    const servers = await Promise.all([1, 2, 3].map(() => startTinyObjectStore()));
    const locker = createLocker({
      backends: servers.map(({ url }, i) => objectStore(url, { name: `s${i}` })),
    });
    try {
      const first = await locker.withLock("k", async ({ token }) => token);
      await servers[0]?.close();
      const second = await locker.withLock("k", async ({ token }) => token);
      expect(second).toBeGreaterThan(first);
    } finally {
      await locker.close();
      await Promise.all(servers.slice(1).map((server) => server.close()));
    }
  });

  test("grants nothing by a write that was decided under another metadata record", async () => {
    const server = await startTinyObjectStore();
    try {
      const backend = objectStore(server.url);
      const [session, operator] = [openSession(backend, DEPLOYMENT), openSession(backend, DEPLOYMENT)];
      const { incarnation } = (await session.status()).identity;
      await session.writeMembership({
        incarnation,
        membership: toStored(membershipOf(DEPLOYMENT)),
        skipsQuarantine: true,
      });
      server.holdUp(() => operator.quarantine());
      const proposal = BigInt(Date.now()) * 1000n;
      const reply = await session.acquire({ key: "k", owner: "o", ttlMs: 10_000, proposal });
      expect(reply.kind).toBe("quarantined");
      expect((await session.inspect("k")).lock).toBeUndefined();
    } finally {
      await server.close();
    }
  });

  test("says what is wrong with a store that is none", async () => {
    const server = await startTinyObjectStore();
    await server.close();
    const session = openSession(objectStore(server.url), DEPLOYMENT);
    await expect(session.status()).rejects.toMatchObject({ code: "BACKEND_TIMEOUT", effect: "unknown" });
  });
});
