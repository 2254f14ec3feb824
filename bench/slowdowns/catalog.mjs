/** The stores and the conditions of the benchmark of slowdowns. */
import * as alternatives from "../alternatives.mjs";

/**
 * `flushes` is how many flushes a commit waits for on a busy server, including the one that is already under
 * way. The plain lock is the first that `plain` opens.
 */
export const STORES = /** @type {const} */ ({
  PostgreSQL: { server: "postgres", flushes: 1.7, plain: alternatives.postgresLocks },
  "PostgreSQL behind PgBouncer": {
    server: "postgres",
    isPooled: true,
    flushes: 1.7,
    plain: alternatives.postgresLocks,
  },
  MySQL: { server: "mysql-8.4", flushes: 3.7, plain: alternatives.mysqlLocks },
  MariaDB: { server: "mariadb", flushes: 1.7, plain: alternatives.mysqlLocks },
  MongoDB: { server: "mongodb-8", flushes: 2.1, plain: alternatives.mongodbLocks },
  etcd: { server: "etcd-3.5", flushes: 3, plain: alternatives.etcdLocks },
  Consul: { server: "consul", flushes: 3.4, plain: alternatives.consulLocks },
  ZooKeeper: { server: "zookeeper", flushes: 1.7, plain: alternatives.zookeeperLocks },
  "Redis, durable": {
    server: "redis-8",
    query: "?durable=true",
    flushes: 1.7,
    plain: alternatives.redisLocks,
  },
  Redis: { plain: alternatives.redisLocks },
});

export const CONDITIONS = {
  "commits of 400 ms": { commitMs: 400 },
  "commits of 1.5 s": { commitMs: 1_500 },
  "commits of 3 s": { commitMs: 3_000 },
  "a round trip of 150 ms": { roundTripMs: 150 },
  "one reply in 20 is 1.5 s late": { lateMs: 1_500 },
};
