/**
 * Every kind of backend that can be put under chaos. A new adapter adds its file to kinds/ and a line here.
 */
import type { Kind } from "./kind.js";
import { consulKind } from "./kinds/consul.js";
import { etcdKind } from "./kinds/etcd.js";
import { memcachedKind } from "./kinds/memcached.js";
import { mongodbKind } from "./kinds/mongodb.js";
import { mysqlKind } from "./kinds/mysql.js";
import { postgresKind } from "./kinds/postgres.js";
import { durableRedis, stockRedis, volatileRedis } from "./kinds/redis.js";
import { zookeeperKind } from "./kinds/zookeeper.js";

const KINDS: readonly Kind[] = [
  volatileRedis,
  stockRedis,
  durableRedis,
  postgresKind,
  mysqlKind,
  etcdKind,
  zookeeperKind,
  consulKind,
  mongodbKind,
  memcachedKind,
];

/** Their names, for the help text. */
export const kindNames: readonly string[] = KINDS.map(({ name }) => name);

/** The kind of that name. */
export function kindOf(name: string): Kind {
  const kind = KINDS.find((each) => each.name === name);
  if (kind === undefined)
    throw new Error(`no kind ${JSON.stringify(name)}; there are ${kindNames.join(", ")}`);
  return kind;
}
