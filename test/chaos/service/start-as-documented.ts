import { onTestFinished } from "vitest";
import type { QUORUM } from "../../package/first-pages.js";
import { startServer, type RunningServer } from "../../support/servers/start-server.js";

/** As in examples/compose-servers.yaml, except that etcd compacts after seconds instead of an hour. */
const STORAGE_FLAGS = {
  "redis-7": ["--maxmemory", "512mb", "--appendonly", "no"],
  "etcd-3.5": ["--auto-compaction-retention=3s"],
  "memcached-1.6.38": ["-M", "-F", "-m", "512"],
};

export async function startAsDocumented(name: (typeof QUORUM)[number]): Promise<RunningServer> {
  const server = await startServer(name, { args: STORAGE_FLAGS[name] });
  onTestFinished(() => server.stop());
  return server;
}
