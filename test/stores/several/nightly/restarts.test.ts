import { describeRestarts } from "../restarts.cases.js";

for (const name of ["memcached-1.6.18", "memcached-1.6.38", "redis-6", "redis-8.8", "valkey-9"] as const) {
  await describeRestarts(name);
}
