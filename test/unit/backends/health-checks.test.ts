/** What `check` says about servers in states that are expensive to set up. */
import { once } from "node:events";
import { createServer, Socket, type AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import * as etcd from "../../../src/backends/etcd/health-check.js";
import * as memcached from "../../../src/backends/memcached/health-check.js";
import * as redis from "../../../src/backends/redis/health-check.js";
import * as zookeeper from "../../../src/backends/zookeeper/health-check.js";
import { Calls } from "../../../src/backends/zookeeper/calls.js";
import type { HealthCheck } from "../../../src/core/store/backend.js";

/** One line for each finding. */
function linesOf({ findings }: HealthCheck): string {
  return findings.map(({ level, text, remedy }) => `${level}: ${text} -> ${remedy}`).join("\n");
}

const LRU = "maxmemory_policy:allkeys-lru";

test.for<[info: string, more: Partial<redis.Observed>, line: RegExp]>([
  ["", {}, /^warning: maxmemory-policy can't be read/],
  ["redis_version:7.2.4 valkey_version:8.1.0", {}, /good: Valkey 8.1.0/],
  ["role:slave master_host:a master_port:1", {}, /problem: replica of a:1,/],
  ["role:slave", {}, /problem: replica of \?:\?,/],
  [`${LRU} maxmemory:0`, { appendfsync: "no" }, /warning: .*once maxmemory is set -> CONFIG SET/],
  [`${LRU} maxmemory:0`, {}, /warning: .*once maxmemory is set -> .*provider's console/],
  [LRU, { needsInfo: true }, /problem: .*under memory pressure ->/],
  [LRU, { durable: true }, /problem: .*two holders/],
  [LRU, {}, /warning: .*two holders/],
  ["maxmemory_policy:noeviction maxmemory:100 used_memory:100", {}, /problem: nearly .*in use/],
  [`${LRU} maxmemory:100 used_memory:101`, {}, /warning: .*in use/],
  ["maxmemory_policy:noeviction maxmemory:100 used_memory:101", {}, /problem: out of memory/],
  ["aof_enabled:1", { durable: true }, /warning: .*appendfsync could not be read/],
  ["aof_enabled:1", { durable: true, appendfsync: "everysec" }, /problem: .*appendfsync is everysec/],
])("Redis with '%s' and %j gets %s", ([info, more, line]) => {
  const server = { serverMs: 0, appendfsync: undefined, durable: false, needsInfo: false };
  expect(linesOf(redis.health({ info: info.replaceAll(" ", "\r\n"), ...server, ...more }))).toMatch(line);
});

test.for<[reply: object, line: RegExp, quotaBytes?: number]>([
  [{ version: "3.3.27" }, /problem: etcd 3.3.27 is too old -> upgrade to etcd 3.4/],
  [{ leader: "0" }, /problem: its cluster has no leader/],
  [{}, /warning: its quota is unknown/],
  [{ leader: "2" }, /good: its cluster has a leader/],
  [{ dbSize: String(2 ** 31) }, /warning: its database has grown to 2048 MiB/],
  [{ dbSize: String(2 ** 31) }, /good: leader.*$/, 2 ** 33],
  [{ dbSize: String(80 * 2 ** 20) }, /problem: .* 80 MiB.* quota of 100 MiB/, 100 * 2 ** 20],
  [
    { alarms: [{ alarm: "Corrupt", memberID: "255" }] },
    /problem: alarm CORRUPT of member ff: its data is corrupt/,
  ],
])("etcd with %j gets %s", async ([reply, line, quotaBytes]) => {
  const call = async () => ({
    version: "3.5.0",
    leader: "1",
    header: { member_id: "1" },
    dbSize: "0",
    ...reply,
  });
  expect(linesOf(await etcd.checkHealth({ call, quotaBytes: async () => quotaBytes } as never))).toMatch(
    line,
  );
});

test.for<[state: { guard?: "off"; evictions?: "on"; evicted?: string; percentUsed?: string }, line: RegExp]>([
  [{}, /problem: memcached \? is too old/],
  [{ guard: "off", evictions: "on" }, /warning: .*two holders/],
  [{ evicted: "3" }, /problem: has evicted 3 /],
  [{ percentUsed: "79" }, /good: 1 of 1 MiB/],
  [{ percentUsed: "80" }, /problem: is nearly out of memory/],
  [{ percentUsed: "99", evictions: "on" }, /warning: 1 of 1 MiB/],
  [{ percentUsed: "99" }, /problem: is out of memory/],
])("memcached with %j gets %s", ([{ guard, evictions = "off", evicted = "0", percentUsed = "0" }, line]) => {
  const stats = { evictions: evicted, limit_maxbytes: String(2 ** 20) };
  const slabs = { "1:total_pages": "1", "1:chunks_per_page": "100", "1:used_chunks": percentUsed };
  expect(linesOf(memcached.health({ stats, slabs, settings: { evictions } }, guard ?? "on"))).toMatch(line);
});

test("a read-only ZooKeeper is a problem", async () => {
  const server = createServer((socket) => socket.resume().end("Mode: read-only\n")).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close());
  const peer = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
  expect(linesOf(await zookeeper.checkHealth(peer, undefined))).toMatch(/^problem: read-only/);
});

test("a ZooKeeper whose connection has just closed counts as unread", async () => {
  const { peer } = new Calls(
    { client: { connectionManager: { socket: new Socket() } } } as never,
    {} as never,
  );
  expect(await zookeeper.checkHealth(peer, undefined)).toMatchObject({
    server: "ZooKeeper",
    findings: [{ isUnread: true }],
  });
});
