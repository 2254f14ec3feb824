/** The table "Versions" on each adapter page must claim exactly the servers that the tests run against. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { isCi, resolveServer, type ServerName } from "../../../scripts/servers.mjs";
import { allStores } from "../../stores/every/store.js";

/** The name of each product in the tables, by the first word of its server name. */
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

/** Such as "MySQL 8.4" and "MySQL 9.6" for the row "MySQL 8.4, 9.6 | tested". Rows of clients are skipped. */
function claimedOn(kind: string): readonly string[] {
  const page = readFileSync(new URL(`../../../docs/backends/${kind}.md`, import.meta.url), "utf8");
  return [...page.matchAll(/^\| (\w+) (\d[^|]*)\| tested/gm)]
    .filter(([, product = ""]) => Object.values(PRODUCTS).includes(product))
    .flatMap(([, product, versions = ""]) =>
      (versions.match(/\d[\d.]*/g) ?? []).map((each) => `${product} ${each}`),
    );
}

/** Undefined if the server is missing. */
async function versionOf(server: ServerName): Promise<string | undefined> {
  const found = await resolveServer(server);
  return "missing" in found ? undefined : `${PRODUCTS[server.replace(/-.*/, "")]} ${found.version}`;
}

const stores = await allStores();
const kinds = new Set(stores.filter(({ server }) => server !== undefined).map(({ kind }) => kind));

test.for([...kinds])(
  "the page of %s lists the versions that are tested, and no others",
  async (kind, { skip }) => {
    const servers = new Set(stores.flatMap((store) => (store.kind === kind ? (store.server ?? []) : [])));
    const tested = await Promise.all([...servers].map(versionOf));
    skip(tested.includes(undefined) && !isCi(), "a server is missing");

    const claimed = claimedOn(kind);
    const asClaimed = tested.map(
      (full) => claimed.find((short) => `${full}.`.startsWith(`${short}.`)) ?? full,
    );
    expect(new Set(asClaimed)).toEqual(new Set(claimed));
  },
);
