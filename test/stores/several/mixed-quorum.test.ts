/** The example of README.md and docs/mixed-quorum.md, and what an operator sees of its jobs while a server is down. */
import { readFileSync } from "node:fs";
import { Redis } from "ioredis";
import { expect } from "vitest";
import { test } from "../../cli/running-cli.js";
import { NEVER, startDashboard, startHost } from "../../cli/running-dashboard.js";
import { install, root } from "../../docs/package/installed.js";
import { pageWith } from "../../tools/dashboard-client.js";
import { initServers } from "../../tools/init-servers.js";
import { describeWithAllServers } from "../../tools/servers/needs.js";
import { startServer } from "../../tools/servers/start-server.js";
import { waitUntil } from "../../tools/servers/wait-until.js";

const QUORUM = ["redis-7", "etcd-3.5", "memcached-1.6.38"] as const;
const STOCK_PORTS = ["6379", "2379", "11211"];

function exampleIn(page: string): string {
  const blocks = [...readFileSync(root + page, "utf8").matchAll(/^```js\n(.*?)^```$/gms)];
  return (
    blocks.map(([, code = ""]) => code).find((code) => code.includes("memjs")) ??
    expect.fail(`no example in ${page}`)
  );
}

await describeWithAllServers(QUORUM, "a quorum of Redis, etcd and memcached", () => {
  test("runs the README's example, and still shows a failed job once Redis is down", async ({
    cli,
    onTestFinished,
  }) => {
    const servers = await Promise.all(QUORUM.map((name) => startServer(name)));
    onTestFinished(async () => void (await Promise.all(servers.map((server) => server.stop()))));
    const urls = servers.map(({ url }) => url);
    const [project] = await Promise.all([install(["ioredis", "etcd3", "memjs", "pino"]), initServers(urls)]);
    onTestFinished(() => project.remove());

    const example = exampleIn("README.md");
    expect(exampleIn("docs/mixed-quorum.md")).toBe(example);
    const withPorts = example.replace(/(?<=127\.0\.0\.1:)\d+/g, (port) =>
      String(servers[STOCK_PORTS.indexOf(port)]?.port),
    );
    await project.write("mixed.mjs", withPorts);
    // A lock that works logs nothing at the default level.
    expect(await project.run(process.execPath, ["mixed.mjs"])).toBe("");
    const data = new Redis(urls[0] ?? "");
    expect(await data.get("account:7:balance").finally(() => data.disconnect())).toBe("20");

    const host = await startHost(urls, "web-1");
    host.on("warning", () => undefined);
    const job = await host.schedule("settlement", NEVER, () => Promise.reject(new Error("the bank is down")));
    await expect(job.trigger()).rejects.toThrow("the bank is down");
    await servers[0]?.kill();

    const env = { QUORUM_LOCK_BACKENDS: urls.join() };
    const [jobs, json, check, serve] = ["jobs", "jobs --json", "check --read-only", "serve --listen 0"].map(
      (line) => cli(line.split(" "), { env }),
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

    const portOf = (): string | undefined =>
      /listening on \S*127\.0\.0\.1:(\d+)/.exec(serve?.stderr() ?? "")?.[1];
    await waitUntil({ what: "the sidecar", timeoutMs: 20_000 }, async () => portOf() !== undefined);
    let metrics = "";
    await waitUntil({ what: "the job's metrics", timeoutMs: 20_000, detail: () => metrics }, async () => {
      metrics = await (await fetch(`http://127.0.0.1:${portOf()}/metrics`)).text();
      return metrics.includes('dlock_job="settlement"');
    });
    expect(metrics).toMatch(/^dlock_jobs_incomplete 1$/m);

    const { url } = await startDashboard(
      cli,
      urls.flatMap((each) => ["--backend", each]),
    );
    expect(await pageWith(url, "settlement")).toMatch(/incomplete: .*jobs may be missing/s);
  });
});
