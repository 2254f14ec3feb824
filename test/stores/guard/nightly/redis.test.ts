import { describeRedisGuards } from "../redis.cases.js";

await describeRedisGuards("redis-6");
await describeRedisGuards("valkey-8", { writesPerHolder: 10_000 });
