/**
 * A batch leaves at the end of the turn of the event loop, unless that would hold back a release or an
 * extension.
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Redis } from "ioredis";
import { expect, onTestFinished } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { createLocker, type Locker } from "../../../../src/index.js";
import { test } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";

async function lockerOn(port: number): Promise<Locker> {
  const client = new Redis(port, "127.0.0.1").on("error", () => undefined);
  const locker = createLocker({ backends: [redis(client)] });
  onTestFinished(() => locker.close().then(() => client.disconnect()));
  locker.on("warning", () => undefined);
  await locker.admin.bootstrap();
  await locker.withLock("warm-up", () => undefined);
  return locker;
}

await describeWithServer("redis-7", "in a busy process", (serverName) => {
  test("calls from separate callbacks share their requests", async ({ server }) => {
    const running = await server({ server: serverName });
    const locker = await lockerOn(running.port);
    await running.cli("CONFIG", "RESETSTAT");

    await Promise.all(
      Array.from({ length: 30 }, (_, i) => nextTurn().then(() => locker.withLock(`k${i}`, () => nextTurn()))),
    );
    const stats = String(await running.cli("INFO", "commandstats"));
    expect(Number(/evalsha:calls=(\d+)/.exec(stats)?.[1])).toBeLessThan(15);
  });

  test.for([
    ["a release leaves before the caller blocks", "release", "a"],
    ["an extension leaves before the caller blocks", "extend", "a"],
    ["all releases leave before the caller exits", "exit", "e"],
  ] as const)("%s", async ([, action, key], { server }) => {
    const { port } = await server({ server: serverName });
    const locker = await lockerOn(port);
    const child = fork(new URL("turn-process.mjs", import.meta.url), [String(port), action], {
      silent: true,
    });
    expect(await once(child, "exit")).toEqual(action === "exit" ? [0, null] : [null, "SIGKILL"]);

    const { state, remainingMs } = await locker.admin.inspect(key);
    if (action === "extend") expect(remainingMs).toBeGreaterThan(20_000);
    else expect(state).toBe("free");
  });
});
