/** The errors of drivers and servers that are hard to provoke, and what the adapters make of them. */
import { createClient } from "redis";
import { expect, test } from "vitest";
import * as redis from "../../../src/backends/redis/faults.js";
import { fromNodeRedis } from "../../../src/backends/redis/node-redis.js";
import * as sql from "../../../src/backends/shared/sql-faults.js";
import { withHealthRemedy } from "../../../src/backends/shared/sql-server.js";
import * as zookeeper from "../../../src/backends/zookeeper/faults.js";
import { BackendError, type BackendErrorCode } from "../../../src/core/errors/errors.js";
import { Calls } from "../../../src/backends/zookeeper/calls.js";

const errorWith = (fields: object): Error => Object.assign(new Error("why"), fields);
const timeout = (cause?: Error) =>
  new BackendError("BACKEND_TIMEOUT", { backend: "b", detail: "slow" }, cause);

test.for<[fault: () => unknown, code: BackendErrorCode, words: string]>([
  [() => sql.faultOf("b", errorWith({ code: "EPIPE" })), "BACKEND_DISCONNECTED", "connection was lost"],
  [
    () => sql.setupFaultOf("b", errorWith({ severity: "ERROR", code: "0A000" })),
    "BACKEND_UNSUPPORTED",
    "needs (why)",
  ],
  [() => sql.connectFaultOf("b", timeout()), "BACKEND_NOT_CONNECTED", "the server is not responding"],
  [() => sql.connectFaultOf("b", timeout(new Error("why"))), "BACKEND_NOT_CONNECTED", "not connected: why"],
  [() => zookeeper.faultOf("b", errorWith({ code: -4 }), undefined), "BACKEND_DISCONNECTED", "why"],
  [() => zookeeper.faultOf("b", errorWith({ code: -112 }), "closed"), "BACKEND_DISCONNECTED", "closed"],
  [() => zookeeper.faultOf("b", errorWith({ code: -115 }), undefined), "BACKEND_AUTH", "invalid credentials"],
  [
    () => zookeeper.faultOf("b", errorWith({ code: -8 }), undefined),
    "BACKEND_REFUSED",
    "request failed: why",
  ],
])("error %$ gets its code and its reason", ([fault, code, words]) => {
  expect(fault()).toMatchObject({ code, message: expect.stringContaining(words) });
});

test("a ZooKeeper transaction that fails without results is not taken for done", async () => {
  const client = {
    transaction: () => ({ commit: (done: (error: Error) => void) => done(errorWith({ code: -101 })) }),
  };
  const link = { request: (send: () => unknown) => send() };
  expect(await new Calls({ link, client } as never, {} as never).multi([])).toEqual({ failedAt: -1 });
});

test("a denial stays as it is if the health check fails too", async () => {
  const denial = new BackendError("BACKEND_NO_PERMISSION", { backend: "b", detail: "denied" });
  expect(await withHealthRemedy(denial, () => Promise.reject(timeout()))).toBe(denial);
});

test("a command that node-redis gets before it has connected counts as unsent", async () => {
  const error = await fromNodeRedis(createClient())
    .call("PING")
    .catch((reason: unknown) => reason);
  expect(redis.faultOf("b", error)).toMatchObject({ code: "BACKEND_NOT_CONNECTED", effect: "none" });
});
