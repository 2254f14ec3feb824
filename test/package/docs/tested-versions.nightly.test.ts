/** The docs must claim exactly the servers and drivers that the tests run against. */
import { expect, test } from "vitest";
import { isCi, resolveServer, type ServerName } from "../../../scripts/servers.mjs";
import { OLDEST_CLIENTS, TESTED_SERVERS } from "../../../scripts/tested-versions.mjs";
import { TESTED_VERSIONS } from "../../../src/core/errors/private-members.js";
import { allStores } from "../../integration/backends/every/store.js";

/** The name of each product in the docs, by the first word of its server name. */
const PRODUCTS: Readonly<Record<string, string>> = {
  redis: "Redis",
  valkey: "Valkey",
  postgres: "PostgreSQL",
  pgbouncer: "PgBouncer",
  mysql: "MySQL",
  mariadb: "MariaDB",
  etcd: "etcd",
  memcached: "memcached",
  consul: "Consul",
  zookeeper: "ZooKeeper",
  mongodb: "MongoDB",
};

/** Undefined if the server is missing. */
async function versionOf(server: ServerName): Promise<string | undefined> {
  const found = await resolveServer(server);
  return "missing" in found ? undefined : `${PRODUCTS[server.replace(/-.*/, "")]} ${found.version}`;
}

test.for(Object.values(TESTED_SERVERS).flatMap(({ clients }) => clients))(
  "the docs and the errors agree on the oldest tested %s",
  (client) => {
    const ranges: Readonly<Record<string, string>> = TESTED_VERSIONS;
    expect(ranges[client]?.split(" ")).toContain(OLDEST_CLIENTS[client]);
  },
);

const stores = await allStores();
const kinds = new Set(stores.filter(({ server }) => server !== undefined).map(({ kind }) => kind));

test.for([...kinds])(
  "the docs list the versions of %s that are tested, and no others",
  async (kind, { skip }) => {
    const servers = new Set(stores.flatMap((store) => (store.kind === kind ? (store.server ?? []) : [])));
    const tested = await Promise.all([...servers].map(versionOf));
    skip(tested.includes(undefined) && !isCi(), "a server is missing");

    const claimed = TESTED_SERVERS[kind as keyof typeof TESTED_SERVERS].versions;
    const asClaimed = tested.map(
      (full) => claimed.find((short) => `${full}.`.startsWith(`${short}.`)) ?? full,
    );
    expect(new Set(asClaimed)).toEqual(new Set(claimed));
  },
);
