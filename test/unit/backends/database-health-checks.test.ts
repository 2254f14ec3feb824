/**
 * What the health checks make of a server's answers, for settings that would each need a server of their own.
 */
import { expect, test } from "vitest";
import { checkHealth as checkConsul } from "../../../src/backends/consul/health-check.js";
import { checkHealth as checkMongodb } from "../../../src/backends/mongodb/health-check.js";
import { health as mysqlHealth } from "../../../src/backends/mysql/health-check.js";
import { sideEffects, type Neighbors, type TableState } from "../../../src/backends/postgres/side-effects.js";
import { BackendError } from "../../../src/core/errors/errors.js";
import type { HealthCheck } from "../../../src/core/store/backend.js";

function complaintsIn({ findings }: Pick<HealthCheck, "findings">): string {
  const complaints = findings.filter(({ level }) => level !== "good");
  return complaints.map(({ level, text, remedy }) => `${level}: ${text} => ${remedy}`).join("\n");
}

const NONE = /^$/;

test.for<[TableState, Partial<Neighbors>, complaint: RegExp]>([
  ["missing", { publications: ["a"] }, /^warning: .* will be in the publication a, .*CREATE TABLE/],
  ["new", { publications: ["a", "b"] }, /^warning: .* is in the publications a and b/],
  ["existing", { publications: ["a"] }, NONE],
  ["existing", { publications: ["a"], hasStoppedSubscriber: true }, /^warning: .*stops applying/],
  ["existing", { readers: { backup: false } }, /^warning: .*pg_dump fails for that role/],
])("PostgreSQL's %s table with %j gets %s", ([state, neighbors, complaint]) => {
  const alone = { schema: "s", readers: null, writers: [], publications: [], hasStoppedSubscriber: false };
  expect(complaintsIn({ findings: sideEffects({ ...alone, ...neighbors }, "t", state) })).toMatch(complaint);
});

/** In the order of the statement's columns. */
const MYSQL_ROW = {
  version: "8.4.0",
  nowMs: "1",
  readOnly: "0",
  flush: "1",
  syncBinlog: "1",
  logBin: "1",
  engine: "InnoDB",
  user: "app@%",
  database: "shop",
  others: "0",
};

test.for<[columns: object, complaint: RegExp]>([
  [{ flush: "3" }, NONE],
  [{ flush: "2" }, /^problem: .*commit is 2: a host crash can lose locks/],
  [{ flush: "0" }, /^problem: .*commit is 0: a crash can lose locks/],
  [{ flush: undefined }, /^problem: .*commit is unknown/],
  [{ syncBinlog: "0" }, /^warning: sync_binlog is 0/],
  [{ syncBinlog: undefined }, /^warning: sync_binlog is unknown/],
  [{ version: undefined }, /^problem: MySQL \? is too old/],
  [{ engine: "MyISAM" }, /^problem: .* => ALTER TABLE `locks`.`held` ENGINE = InnoDB/],
  [{ database: undefined, user: undefined }, NONE],
])("MySQL with %o gets %s", ([columns, complaint]) => {
  const facts = {
    tableParts: ["locks", "held"],
    flushMethod: undefined,
    otherTable: undefined,
    denied: false,
  };
  expect(complaintsIn(mysqlHealth(Object.values({ ...MYSQL_ROW, ...columns }), facts))).toMatch(complaint);
});

test.for<[fields: object, complaint: RegExp]>([
  [{ msg: "isdbgrid" }, NONE],
  [{ readOnly: true }, /^problem: a standalone server that rejects writes/],
  [{ setName: "rs0", isWritablePrimary: false }, /^problem: a member of the replica set rs0 that rejects/],
  [{ setName: "rs0", arbiters: [] }, NONE],
  [{ setName: "rs0", arbiters: ["c:1"] }, /^warning: .*has an arbiter \(c:1\)/],
  [{ storageEngine: { persistent: false } }, /^warning: keeps nothing on disk/],
])("MongoDB with %j, and no version or clock, gets %s", async ([fields, complaint]) => {
  const health = await checkMongodb(async () => ({ isWritablePrimary: true, ...fields }));
  expect(complaintsIn(health)).toMatch(complaint);
  expect([health.server, health.wallMs]).toEqual(["MongoDB", undefined]);
});

test.for(["serverStatus", "replSetGetConfig"])("MongoDB counts as unread if it denies %s", async (name) => {
  const { findings } = await checkMongodb(async (command) => {
    if (name in command) throw new BackendError("BACKEND_NO_PERMISSION", { backend: "a", detail: "denied" });
    return { isWritablePrimary: true, setName: "rs0" };
  });
  expect(findings.at(-1)).toMatchObject({ level: "warning", isUnread: true });
});

test.for<[leader: string, settings: object, complaint: RegExp]>([
  ["", {}, /^problem: its cluster has no leader/],
  ["a:8300", { DevMode: true }, /^warning: runs in -dev mode/],
  ["a:8300", {}, NONE],
])("Consul with the leader %j and %j gets %s", async ([leader, DebugConfig, complaint]) => {
  const read = async (path: string) => ({
    body: path.endsWith("leader") ? leader : { DebugConfig },
    now: {},
  });
  const health = await checkConsul({ read } as never);
  expect(complaintsIn(health)).toMatch(complaint);
});
