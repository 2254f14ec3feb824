/**
 * Every fault between a client and a real server causes a timely error with a code, the backend's name and
 * the cause.
 */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { expect } from "vitest";
import { describeWithServer } from "../../tools/servers/needs.js";
import { acquire, eventually, expectFault, grant, test } from "../../tools/kit.js";
import { describeMinimalAcl, describeRefusals, LEAST, QUEUE } from "./faults.cases.js";
import { readExample } from "../../docs/examples/add-examples.js";

await describeRefusals("redis-7");

await describeWithServer("redis-7", "a refusal", () => {
  test("with MISCONF is quoted", async ({ server, inService }) => {
    const redisServer = await server();
    const session = await inService(redisServer);
    await mkdir(join(redisServer.dir, "data", "dump.rdb", "in-the-way"), { recursive: true });
    await redisServer.cli("CONFIG", "SET", "save", "900 1");
    await redisServer.cli("BGSAVE");
    await eventually("the save failed", async () =>
      String(await redisServer.cli("INFO", "persistence")).includes("rdb_last_bgsave_status:err"),
    );
    await expectFault(acquire(session, "k"), "BACKEND_OUT_OF_MEMORY", /disk is full \(MISCONF/);
    expect(await redisServer.cli("EXISTS", "ql:{:k}:l", "ql:{:k}:f")).toBe(0);
    await redisServer.cli("CONFIG", "SET", "save", "");
    await grant(session, "k");
  });
});

test("the documented ACL has exactly these permissions", () => {
  const permissions = readExample("backends/redis-acl.txt").trim();
  expect(permissions.split(" ").sort()).toEqual(
    `user locks ${LEAST} ${QUEUE}`.replace("secret", "PASSWORD").split(" ").sort(),
  );
});

await describeMinimalAcl("redis-7");
