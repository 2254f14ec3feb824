// `quorum-lock dashboard` over HTTP. dashboard.nightly.test.ts drives it in a browser.
import { join } from "node:path";
import { expect } from "vitest";
import { pageWith, send, urlWith } from "../../support/dashboard-client.js";
import { test } from "../cli/running-cli.js";
import { startDashboard, startHost } from "./running-dashboard.js";

test("only a request with the token, from the dashboard's own origin, gets the page", async ({
  cli,
  folder,
}) => {
  const backend = `sqlite:${join(folder, "locks.db")}`;
  const host = await startHost([backend], "web-1");
  await host.acquire("report", { keepAlive: true });
  const { url } = await startDashboard(cli, ["--backend", backend]);
  await pageWith(url, "report");

  const rejected = {
    "a page without the token": await send(new URL("/", url)),
    "a wrong token": await send(urlWith(url, { token: "x".repeat(32) })),
    "another origin": await send(url, "GET", { origin: "https://evil.example" }),
    "another port of this host": await send(url, "GET", { origin: "http://127.0.0.1:1" }),
    "a sandboxed frame": await send(url, "GET", { origin: "null" }),
    "an image on another site": await send(url, "GET", {
      "sec-fetch-site": "cross-site",
      "sec-fetch-dest": "image",
    }),
    "DNS rebinding": await send(url, "GET", { host: `evil.example:${url.port}` }),
    "a name that looks local": await send(url, "GET", { host: "127.0.0.1.evil.example" }),
  };
  for (const [what, { status, body }] of Object.entries(rejected)) {
    expect([status, body.includes("report")], what).toEqual([403, false]);
  }
  const page = await send(url);
  expect(page.headers["content-security-policy"]).toMatch(/default-src 'none'.*frame-ancestors 'none'/);

  expect((await startDashboard(cli, ["--backend", backend])).url.search).not.toBe(url.search);
});

test("without a quorum, it shows the last known holder, and what to do after a restart", async ({
  cli,
  redises,
}) => {
  const servers = await redises(3);
  const urls = servers.map(({ url }) => url);
  const host = await startHost(urls, "web-1");
  await host.admin.bootstrap();
  await (await host.acquire("report", { ttlMs: 600_000, keepAlive: false })).detach({ mayEndEarly: true });
  await host.close();
  const { url } = await startDashboard(cli, ["--backend", urls.join()]);

  await Promise.all(servers.slice(1).map((server) => server.kill()));
  const filtered = await pageWith(urlWith(url, { q: `:${process.pid}` }), ">unknown<");
  expect(filtered).toMatch(/report.*>unknown<.*web-1<\/bdi> on /);

  await Promise.all(servers.slice(1).map((server) => server.restart("lost")));
  await pageWith(url, "What to do:</b> run quorum-lock check");
  await cli(["check", "--backend", urls.join()]).exited;
  await pageWith(url, "the quarantine ends automatically");

  for (const server of servers) await server.kill();
  await Promise.all(servers.map((server) => server.restart("lost")));
  const allBlank = await pageWith(url, "What to do:</b> after a restart, wait");
  expect(allBlank).toMatch(/What to do:<\/b>[^<]{1,90}<a [^>]*href="#backends"/);
});

test("Ctrl-C stops it quietly", async ({ cli, folder }) => {
  const dashboard = await startDashboard(cli, ["--backend", `sqlite:${join(folder, "locks.db")}`]);

  dashboard.signal("SIGINT");
  expect([await dashboard.exited, dashboard.stderr()]).toEqual(["SIGINT", ""]);
});

test("the demo shows held locks, and takes no port that is in use", async ({ cli }) => {
  const { url } = await startDashboard(cli, ["--demo"]);

  const page = await pageWith(url, "3 of 3 ready");
  expect(page).toMatch(/\d locks/);

  const second = cli(["dashboard", "--backend", "memory:", "--port", url.port]);
  expect([await second.exited, second.stderr()]).toEqual([64, expect.stringContaining("the port is in use")]);
});
