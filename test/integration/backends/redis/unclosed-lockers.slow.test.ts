/** A locker stays registered with its client's connection until it is closed. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { test } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";

const LOCKERS = 40;

await describeWithServer("redis-7", "lockers that share three clients", () => {
  test("keep no copy of the scripts", async ({ servers, client, locker }) => {
    const clients = (await servers(3)).map((server) => client(server));
    const open = () => locker({ backends: clients.map((each) => redis(each)) });
    await open().admin.bootstrap();

    setFlagsFromString("--expose-gc");
    const collect = runInNewContext("gc") as () => void;
    async function heapAfterMoreLockers(): Promise<number> {
      for (let i = 0; i < LOCKERS; i++) await open().withLock(`k${i}`, () => undefined);
      collect();
      return process.memoryUsage().heapUsed;
    }

    // The first lockers also pay for compiled code.
    const before = await heapAfterMoreLockers();
    expect(((await heapAfterMoreLockers()) - before) / LOCKERS).toBeLessThan(80_000);
  });
});
