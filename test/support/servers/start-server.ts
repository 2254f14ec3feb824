// Any server by its name, all in the same form, so that a list of cases is written once and run against each
// of them.
import type { ServerName } from "../../../scripts/servers.mjs";
import type { RunningServer } from "./running-server.js";
import { startMysql, startPostgres } from "./start-sql.js";
import { startConsul } from "./start-consul.js";
import { startEtcd } from "./start-etcd.js";
import { startMemcached } from "./start-memcached.js";
import { startMongodb } from "./start-mongodb.js";
import type { StartOptions } from "./start-options.js";
import { startRedis } from "./start-redis.js";
import { startZookeeper } from "./start-zookeeper.js";

export type { RunningServer } from "./running-server.js";
export type { StartOptions } from "./start-options.js";

/** As durable as the server can be: Redis and Valkey with an append-only file. */
export function startServer(name: ServerName, options: StartOptions = {}): Promise<RunningServer> {
  switch (name) {
    case "redis-6":
    case "redis-7":
    case "redis-8":
    case "redis-8.8":
    case "valkey-8":
    case "valkey-9":
      return startRedis({ server: name, appendOnly: "always", ...options });
    case "postgres":
    case "postgres-18":
      return startPostgres(options, name);
    case "pgbouncer":
      throw new Error("PgBouncer stands in front of a PostgreSQL: use startPgbouncer()");
    case "patroni":
    case "haproxy":
      throw new Error("Patroni and HAProxy are parts of a cluster: use startPatroniCluster()");
    case "prometheus":
      throw new Error("Prometheus reads a page: use startPrometheus()");
    case "chromium":
      throw new Error("Chromium opens pages of the site: use describeInBrowser()");
    case "mariadb":
    case "mariadb-11.8":
    case "mysql-8.4":
    case "mysql-9":
      return startMysql(name, options);
    case "etcd-3.4":
    case "etcd-3.5":
    case "etcd-forky":
      return startEtcd(name, options);
    case "memcached-1.6.18":
    case "memcached-1.6.38":
      return startMemcached(name, options);
    case "consul":
    case "consul-1.7":
      return startConsul(options, name);
    case "mongodb-7":
    case "mongodb-8":
      return startMongodb(name, options);
    case "dynamodb":
      // The AWS SDK is among the extras, which `npm test` doesn't install.
      return import("./start-dynamodb.js").then(({ startDynamodb }) => startDynamodb(options));
    case "zookeeper":
    case "zookeeper-3.9":
      return startZookeeper(options, name);
  }
}
