/** Prepared statements are an optimization that the server may refuse. */
import { expect } from "vitest";
import { PREPARE_AFTER_USES } from "../../../../src/backends/mysql/statement-sender.js";
import { acquire, ALICE, BOB, grant } from "../../../support/kit.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { MYSQL_SERVERS } from "../../../support/servers/start-sql.js";
import { test } from "./kit.js";

const KEYS = ["a", "A", "a ", "ä", "🔒", "'; --", "\\", "x".repeat(512)];

await describeWithServers(MYSQL_SERVERS, "a connection that has taken many locks", (product) => {
  test.for([
    ["prepares its statements", [], true],
    [
      "goes on sending their text if the server refuses to prepare them",
      ["--max-prepared-stmt-count=0"],
      false,
    ],
  ] as const)("%s", async ([, args, isPrepared], { mysqlServer, ready, pool }) => {
    const server = await mysqlServer(product, args);
    const session = await ready(server, { maxConnections: 1 });
    const counted = async (command: string): Promise<number> => {
      const [rows] = await pool(server).query({
        sql: `SHOW GLOBAL STATUS LIKE 'Com_stmt_${command}'`,
        rowsAsArray: true,
      });
      return Number((rows as unknown[][])[0]?.[1]);
    };
    const useTwice = async (key: string): Promise<void> => {
      const first = await grant(session, key);
      expect((await acquire(session, key, { owner: BOB })).kind).toBe("held");
      expect(await session.release(key, ALICE)).toBe("released");
      const fence = await grant(session, key, { owner: BOB });
      expect(fence).toBeGreaterThan(first);
      expect(await session.inspect(key)).toMatchObject({ lock: { owner: BOB, fence }, counter: fence });
    };

    await useTwice("first");
    expect(await counted("prepare")).toBe(0);

    for (let i = 0; i < PREPARE_AFTER_USES; i++) await useTwice(`key-${i}`);
    for (const key of KEYS) await useTwice(key);
    expect((await counted("execute")) > 0).toBe(isPrepared);
    // A read, an insert and two kinds of update, or one refusal.
    expect(await counted("prepare")).toBeLessThanOrEqual(isPrepared ? 4 : 1);
  });
});
