/** The tables of a run without arguments. Each is a part of a case. */
import { guardsWithoutMysql } from "./cases/guards.mjs";
import { latencyRatios } from "./cases/latency.mjs";
import { mixedOperations } from "./cases/mixed.mjs";
import { busyKey } from "./cases/traffic.mjs";

export const COMPARISON = {
  "A free key on Redis, etcd and memcached": (tools) => latencyRatios("mixed quorum", tools),
  "A free key on three Redis servers": (tools) => latencyRatios("three Redis", tools),
  "The same, with a round trip of 1 ms": (tools) => latencyRatios("three Redis, 1 ms away", tools),
  "Several processes compete for one key": busyKey,
  "One of three Redis servers hangs": (tools) => latencyRatios("three Redis, one hung", tools),
  "Each operation on Redis, etcd and memcached (benchmark.js)": mixedOperations,
  "A write with and without a guard (benchmark.js)": guardsWithoutMysql,
};
