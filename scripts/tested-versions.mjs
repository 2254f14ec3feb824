import { TESTED_VERSIONS } from "../dist/core/errors/private-members.js";

/** What docs/backends/README.md says that we test. The tests compare it with the servers that they run. */
export const TESTED_SERVERS = {
  redis: {
    title: "Redis and Valkey",
    versions: ["Redis 6.0", "Redis 7.0", "Redis 8.0", "Redis 8.8", "Valkey 8.1", "Valkey 9.1"],
    clients: ["ioredis", "redis"],
  },
  postgres: {
    title: "PostgreSQL",
    versions: ["PostgreSQL 15", "PostgreSQL 18", "PgBouncer 1.18"],
    clients: ["pg"],
  },
  mysql: {
    title: "MySQL and MariaDB",
    versions: ["MySQL 8.4", "MySQL 9.6", "MariaDB 10.11", "MariaDB 11.8"],
    clients: ["mysql2"],
  },
  sqlite: { title: "SQLite", versions: [], clients: ["libsql"] },
  etcd: { title: "etcd", versions: ["etcd 3.4", "etcd 3.5"], clients: ["etcd3"] },
  memcached: { title: "memcached", versions: ["memcached 1.6.18", "memcached 1.6.38"], clients: ["memjs"] },
  consul: { title: "Consul", versions: ["Consul 1.7.3", "Consul 1.8.7"], clients: [] },
  zookeeper: {
    title: "ZooKeeper",
    versions: ["ZooKeeper 3.8", "ZooKeeper 3.9"],
    clients: ["node-zookeeper-client"],
  },
  mongodb: { title: "MongoDB", versions: ["MongoDB 7.0", "MongoDB 8.3"], clients: ["mongodb"] },
};

/** The oldest release of each driver that the tests run. */
export const OLDEST_CLIENTS = Object.fromEntries(
  Object.entries(TESTED_VERSIONS).map(([driver, range]) => [driver, range.split(" to ")[0]]),
);

export const IMITATED_SERVICES = [
  "Aurora PostgreSQL",
  "Neon",
  "Supabase",
  "RDS for MySQL",
  "Azure Cache for Redis",
  "ElastiCache",
  "ElastiCache Serverless",
  "MemoryDB",
];
