// Everything that tests need to start Redis servers.
export { respCall } from "./resp-call.js";
export type { RunningRedis } from "./running-redis.js";
export { startRedis, startRedises, type RedisOptions } from "./start-redis.js";
export { startCluster, startReplica, startSentinel, type RunningCluster } from "./redis-groups.js";
