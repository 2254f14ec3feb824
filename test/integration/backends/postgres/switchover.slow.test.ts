/** A promoted standby, with and without `losslessFailover`. */
import { expect } from "vitest";
import { postgres } from "../../../../src/backends/postgres.js";
import { openLocker } from "../../../../src/config/index.js";
import { acquire, BOB, eventualFault, eventually, expectFault, grant } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startPgbouncer } from "../../../support/servers/start-pgbouncer.js";
import { as } from "./kit.js";
import { test } from "./replication.js";

const LOSSLESS = { losslessFailover: true };

await describeWithServer("pgbouncer", "a synchronous standby that takes over", () => {
  test.for(["directly", "through a pooler"])(
    "keeps its locks and votes at once, but only for a table whose clients have promised that, %s",
    async (how, { pair, ready, after }) => {
      const servers = await pair();
      const pooler = how === "directly" ? undefined : await startPgbouncer(servers.address.port);
      after(() => pooler?.stop());
      const promised = await ready(pooler ?? servers, LOSSLESS);
      const cautious = await ready(pooler ?? servers, { table: "cautious" });
      await grant(promised, "held", { ttlMs: 20_000 });

      await servers.failOver();

      await eventually("both are connected", () => Promise.all([promised.status(), cautious.status()]));
      expect((await acquire(promised, "held", { owner: BOB })).kind).toBe("held");
      expect((await acquire(promised, "free")).kind).toBe("granted");
      expect((await acquire(cautious, "free")).kind).toBe("quarantined");

      // The former primary still takes this key for free, but has no standby to confirm a grant.
      servers.pointTo(servers.primary);
      await eventually("it is connected", () => promised.inspect("free"));
      await expectFault(acquire(promised, "free", { owner: BOB }), "BACKEND_TIMEOUT");
    },
  );
});

await describeWithServer("postgres", "a server that only looks like a successor", () => {
  test("a restored copy is quarantined, although it is on the next timeline", async ({
    postgresServer,
    ready,
    copyOf,
    admin,
    session,
    pool,
  }) => {
    const original = await postgresServer();
    await ready(original, LOSSLESS);
    const restored = await copyOf(original);
    await (await admin(restored)).query("SELECT pg_promote()");

    const opened = session(postgres(pool(restored), LOSSLESS));
    await eventually("it is connected", () => opened.peek());
    expect((await opened.status()).kind).toBe("quarantined");
  });

  test("a standby that lacks a lock doesn't report it as gone", async ({ pair, ready }) => {
    const servers = await pair();
    const session = await ready(servers);
    servers.pointTo(servers.standby);

    await eventualFault(() => session.forceRelease("not-replicated"), "BACKEND_READONLY");
    await eventualFault(() => session.inspect("not-replicated"), "BACKEND_READONLY");
  });
});

test.for(["postgres://app:hunter2@a:5432,b:5432/app", "postgres://a,b/app"])(
  "%s gets advice, as a URL and in a pool",
  async (url, { pool }) => {
    const advice = /^(?!.*hunter2).*one host: .*one address that always leads to the primary/;
    expect(() => postgres(pool({ url }))).toThrow(advice);
    await expect(openLocker({ backends: [url] })).rejects.toThrow(advice);
  },
);

await describeWithServer("postgres", "the advice", () => {
  test("for a standby that is listed next to its primary is to remove it, which works", async ({
    pair,
    locker,
    pool,
  }) => {
    const { primary, standby } = await pair();
    const lockerOn = (...servers: (typeof primary)[]) =>
      locker({ backends: servers.map((each) => postgres(pool(each))) });
    const both = lockerOn(primary, standby);

    await expect(both.acquire("k", { waitMs: 1_000 })).rejects.toThrow(
      /^(?!.*change-servers).*list only one address/,
    );
    await lockerOn(primary).acquire("k");
    expect((await both.admin.checkHealth())[1]?.status).toMatchObject({
      error: { code: "BACKEND_READONLY" },
    });
  });

  test("of the health check warns an ordinary user of settings that contradict the promise", async ({
    pair,
    ready,
    admin,
    reload,
  }) => {
    const { primary } = await pair();
    await (await admin(primary)).query("CREATE ROLE app LOGIN; GRANT CREATE ON DATABASE postgres TO app");
    const [promised, cautious] = [await ready(as("app", primary), LOSSLESS), await ready(as("app", primary))];
    const warningsWith = async (names: string, session = promised): Promise<string> => {
      await reload(primary, "synchronous_standby_names", names);
      const { findings } = await session.checkHealth();
      return findings.flatMap(({ level, text }) => (level === "good" ? [] : text)).join();
    };

    expect(await warningsWith('"WalReceiver"')).toBe("");
    expect(await warningsWith("ANY 1 (walreceiver, b)")).toMatch(/only 1 of 2 synchronous standbys/);
    expect(await warningsWith("")).toMatch(/no standby is synchronous/);
    expect(await warningsWith("", cautious)).toBe("");
  });
});
