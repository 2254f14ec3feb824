/** Applications that share a server are kept apart by their prefixes. */
import { fc } from "../../tools/fast-check.ts";
import { expect, it } from "vitest";
import { redis } from "../../../src/backends/redis.js";
import { keyStart, lockKey } from "../../../src/backends/redis/keys.js";
import { describeWithServer } from "../../tools/servers/needs.ts";
import { ALICE, BOB, grant, putInService, test } from "../../tools/kit.ts";

const PLACES: readonly (readonly [prefix: string, key: string])[] = [
  ["a", "b:c"],
  ["a:b", "c"],
  ["a:b:", "c"],
  ["a:", "b:c"],
];

it("two prefixes never share a name on the server, whatever colons and braces they have", () => {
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
  expect(lockKey(keyStart("ql"), "k")).toBe("{ql:k}:l");
  expect(lockKey(keyStart("myapp:locks"), "k")).toBe("myapp:{locks:k}:l");
});

await describeWithServer("redis-7", "prefixes with colons", (server) => {
  test("share no locks, metadata records or lists", async ({ server: start, client, session }) => {
    const redisServer = await start({ server });
    const sessions = [];
    for (const [i, [prefix, key]] of PLACES.entries()) {
      const opened = session(redis(client(redisServer), { prefix }), { quorum: i + 1 });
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
