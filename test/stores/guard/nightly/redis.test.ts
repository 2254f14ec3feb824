import { describeRedisGuards } from "../redis.cases.ts";

await describeRedisGuards("redis-6");
await describeRedisGuards("valkey-8");
