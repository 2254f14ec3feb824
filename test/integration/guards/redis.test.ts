import { afterAll, beforeAll } from "vitest";
import { describeWithServer } from "../../support/servers/needs.js";
import { startRedis, type RunningRedis } from "../../support/servers/redis-server.js";
import { testRedisGuard } from "./redis.cases.js";

await describeWithServer("redis-7", "redisGuard", (name) => {
  let server: RunningRedis;
  beforeAll(async () => void (server = await startRedis({ server: name })));
  afterAll(() => server?.stop());

  testRedisGuard(name, () => server);
});
