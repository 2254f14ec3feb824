/** `every/exit.ts` on the other clients and kinds of deployment. */
import { initServers } from "../../../support/init-servers.js";
import { test } from "../../../support/kit.js";
import { certificate, startTlsProxy } from "../../../support/servers/certificates.js";
import { startCluster, startSentinel } from "../../../support/servers/redis-groups.js";
import { expectExit, healthyMajority } from "../every/exit.js";

const scenario = "every kind of call";

test.for(["ioredis 5", "node-redis 5", "node-redis 6"])(
  "a script on %s exits",
  async (client, { server, after }) => {
    const { url } = await server();
    await initServers([url]);
    await expectExit({ scenario, client, urls: [url] }, after);
  },
);

test("a script exits although its connections use TLS", async ({ server, after }) => {
  const proxy = await startTlsProxy((await server()).port);
  after(() => proxy.stop());
  const files = `tls.ca=${certificate("ca.pem")}&tls.cert=${certificate("server.pem")}&tls.key=${certificate("server.key")}`;
  const urls = [`rediss://127.0.0.1:${proxy.port}?tls.servername=locks.internal&${files}`];
  await initServers(urls);
  await expectExit({ scenario, client: "config", urls }, after);
});

test("a script behind Sentinel exits, even if the Sentinel hangs", async ({ after }) => {
  const group = await startSentinel();
  after(() => group.stop());
  const urls = [
    `redis+sentinel://127.0.0.1:${group.sentinel.port}/${group.masterName}`,
    ...(await healthyMajority(after)),
  ];
  await initServers(urls);
  await expectExit({ scenario, client: "config", urls }, after);

  await group.sentinel.freeze();
  await expectExit({ scenario: "a wait and a lock", client: "config", urls }, after);
});

test("a script on a Cluster exits, whatever its slotsRefreshInterval", async ({ after }) => {
  const cluster = await startCluster();
  after(() => cluster.stop());
  const urls = cluster.nodes.map(({ port }) => `redis+cluster://127.0.0.1:${port}?durable=true`);
  await expectExit(
    { scenario: "a wait and a lock", client: "a Cluster that refreshes its slots", urls },
    after,
  );
});
