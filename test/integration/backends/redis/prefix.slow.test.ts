/** Applications that share a server are kept apart by their prefixes. */
import { fc } from "../../../support/fast-check.js";
import { expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { keyStart, lockKey } from "../../../../src/backends/redis/keys.js";
import { openLocker } from "../../../../src/config/index.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { ALICE, BOB, grant, putInService, test } from "../../../support/kit.js";

const PLACES: readonly (readonly [prefix: string, key: string])[] = [
  ["a", "b:c"],
  ["a:b", "c"],
  ["a:b:", "c"],
  ["a:", "b:c"],
];

test("two prefixes never share a name on the server, whatever colons and braces they have", () => {
  const prefix = fc.stringMatching(/^[ab:]{1,6}$/);
  const key = fc.stringMatching(/^[ab:{}]{1,8}$/);
  const namesOf = ([prefixOf, keyOf]: readonly [string, string]): readonly string[] => [
    lockKey(keyStart(prefixOf), keyOf),
    lockKey(keyStart(prefixOf), keyOf).replace(/l$/, "f"),
    `${prefixOf}:meta`,
  ];
  fc.assert(
    fc.property(fc.tuple(prefix, key), fc.tuple(prefix, key), (one, other) => {
      fc.pre(one[0] !== other[0]);
      expect(new Set([...namesOf(one), ...namesOf(other)]).size).toBe(6);
    }),
    { numRuns: 5_000 },
  );
  expect(lockKey(keyStart("ql"), "k")).toBe("ql:{:k}:l");
  expect(lockKey(keyStart("myapp:locks"), "k")).toBe("myapp:locks:{:k}:l");
});

await describeWithServer("redis-7", "prefixes with colons", (server) => {
  test("share no locks, metadata records or lists", async ({ server: start, client, session }) => {
    const redisServer = await start({ server });
    const sessions = [];
    for (const [i, [prefix, key]] of PLACES.entries()) {
      const opened = session(redis(client(redisServer), { prefix }), { maxValidityMs: 20_000 + i });
      await putInService(opened);
      await grant(opened, key, { owner: i % 2 === 0 ? ALICE : BOB });
      sessions.push(opened);
    }
    for (const [i, opened] of sessions.entries()) {
      const { keys } = await opened.list({ prefix: "", cursor: undefined, pageSize: 1_000 });
      expect(keys).toEqual([PLACES[i]?.[1]]);
    }
    expect(await redisServer.cli("EXISTS", ...PLACES.map(([prefix]) => `${prefix}:meta`))).toBe(4);
  });
});

await describeWithServer("redis-7", "a client's keyPrefix", (server) => {
  test("starts every key, and shares locks with a URL that has it or a prefix that imitates it", async ({
    server: start,
    client,
    locker,
    after,
  }) => {
    const redisServer = await start({ server });
    const service = locker({ backends: [redis(client(redisServer, { keyPrefix: "shop_" }))] });
    service.on("warning", () => undefined);
    await service.admin.bootstrap();
    await service.acquire("invoice");

    for (const parameter of ["keyPrefix=shop_", "prefix=shop_ql"]) {
      const cron = await openLocker({ file: false, env: {}, backends: [`${redisServer.url}?${parameter}`] });
      after(() => cron.close());
      await expect(cron.acquire("invoice", { waitMs: 0 })).rejects.toMatchObject({ code: "LOCK_HELD" });
    }
    const keys = (await redisServer.cli("KEYS", "*")) as readonly string[];
    expect(keys).toEqual(
      expect.arrayContaining(["shop_ql:meta", "shop_ql:{:invoice}:l", "shop_ql:{:invoice}:f"]),
    );
    expect(keys.filter((key) => !key.startsWith("shop_ql:"))).toEqual([]);
  });
});
