/** What an operator sees of the jobs on a mixed quorum while a server is down. */
import { expect } from "vitest";
import { createJobs } from "../../../src/jobs/index.js";
import { test } from "../../cli/running-cli.js";
import { NEVER, startDashboard, startHost } from "../../cli/running-dashboard.js";
import { pageWith } from "../../tools/dashboard-client.js";
import { initServers } from "../../tools/init-servers.js";
import { describeWithAllServers } from "../../tools/servers/needs.js";
import { startServer } from "../../tools/servers/start-server.js";

const QUORUM = ["redis-7", "etcd-3.5", "memcached-1.6.38"] as const;

await describeWithAllServers(QUORUM, "a quorum of Redis, etcd and memcached", () => {
  test("without jobs, check doesn't mention them once Redis is down", async ({ cli, onTestFinished }) => {
    const servers = await Promise.all(QUORUM.map((name) => startServer(name)));
    onTestFinished(async () => void (await Promise.all(servers.map((server) => server.stop()))));
    const urls = servers.map(({ url }) => url);
    await initServers(urls);
    await servers[0]?.kill();

    const check = cli(["check", "--read-only"], { env: { QUORUM_LOCK_BACKENDS: urls.join() } });
    await check.exited;

    expect(check.stdout()).toContain("ECONNREFUSED");
    expect(check.stdout() + check.stderr()).not.toMatch(/\bjobs?\b/);
  });

  test("still shows a failed job once Redis is down", async ({ cli, onTestFinished }) => {
    const servers = await Promise.all(QUORUM.map((name) => startServer(name)));
    onTestFinished(async () => void (await Promise.all(servers.map((server) => server.stop()))));
    const urls = servers.map(({ url }) => url);
    await initServers(urls);

    const host = await startHost(urls, "web-1");
    host.on("warning", () => undefined);
    const job = await createJobs(host).schedule("settlement", NEVER, () =>
      Promise.reject(new Error("the bank is down")),
    );
    await expect(job.trigger()).rejects.toThrow("the bank is down");
    await servers[0]?.kill();

    const env = { QUORUM_LOCK_BACKENDS: urls.join() };
    const [jobs, json, check] = ["jobs", "jobs --json", "check --read-only"].map((line) =>
      cli(line.split(" "), { env }),
    );
    expect([await jobs?.exited, await json?.exited]).toEqual([69, 69]);
    expect(jobs?.stdout()).toMatch(/settlement +failed/);
    expect(jobs?.stderr()).toContain("jobs may be missing");
    expect(JSON.parse(json?.stdout() ?? "")).toMatchObject({
      jobs: [{ name: "settlement" }],
      complete: false,
    });

    await check?.exited;
    expect(check?.stdout()).toMatch(/settlement \(failed\).*jobs may be missing/s);

    const { url } = await startDashboard(
      cli,
      urls.flatMap((each) => ["--backend", each]),
    );
    expect(await pageWith(url, "settlement")).toMatch(/incomplete: .*jobs may be missing/s);
  });
});
