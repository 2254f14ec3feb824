/** The tables of a run without arguments. Each is a part of a case. */
import { hungServer } from "./cases/faults.mjs";
import { guardsWithoutMysql } from "./cases/guards.mjs";
import { latencyOn, network } from "./cases/latency.mjs";
import { mixedOperations } from "./cases/mixed.mjs";
import { busyKey } from "./cases/traffic.mjs";

export const COMPARISON = {
  "A free key on Redis, etcd and memcached": (tools) => latencyOn("mixed quorum", tools),
  "A free key on three Redis servers": (tools) => latencyOn("three Redis", tools),
  "The same, with a round trip of 1 ms": network,
  "Several processes compete for one key": busyKey,
  "One of three Redis servers hangs": hungServer,
  "Each operation on Redis, etcd and memcached (benchmark.js)": mixedOperations,
  "A write with and without a guard (benchmark.js)": guardsWithoutMysql,
};
