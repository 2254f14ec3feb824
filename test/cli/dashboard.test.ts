// `quorum-lock dashboard` over HTTP. nightly/dashboard.test.ts drives it in a browser.
import { join } from "node:path";
import { expect } from "vitest";
import { formIn, OWN_FORM, pageWith, send, urlWith } from "../tools/dashboard-client.js";
import { waitUntil } from "../tools/servers/wait-until.js";
import { test } from "./running-cli.js";
import { NEVER, startDashboard, startHost } from "./running-dashboard.js";

test("only a POST with the token, from the dashboard's own origin, changes a job", async ({
  cli,
  folder,
}) => {
  const backend = `sqlite:${join(folder, "locks.db")}`;
  const host = await startHost([backend], "web-1");
  await host.schedule("report", NEVER, () => undefined);
  const { url } = await startDashboard(cli, ["--backend", backend]);
  await pageWith(url, "report");
  const pause = urlWith(url, { action: "pause", job: "report" });

  const rejected = {
    "a page without the token": await send(new URL("/", url)),
    "a wrong token": await send(urlWith(pause, { token: "x".repeat(32) }), "POST", OWN_FORM),
    "another origin": await send(pause, "POST", { origin: "https://evil.example" }),
    "another port of this host": await send(pause, "POST", { origin: "http://127.0.0.1:1" }),
    "a sandboxed frame": await send(pause, "POST", { origin: "null" }),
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
  await send(pause);
  expect((await send(pause, "PUT", OWN_FORM)).status).toBe(405);
  expect((await send(pause, "POST", OWN_FORM, "x".repeat(20_000))).status).toBe(413);
  expect((await host.admin.job("report"))?.pausedAt).toBeUndefined();

  const accepted = await send(pause, "POST", { origin: url.origin }, "forMs=3600000&reason=bank+outage");
  expect(accepted.status).toBe(303);
  expect(await host.admin.job("report")).toMatchObject({
    pauseReason: "bank outage",
    pausedUntil: expect.any(Date),
  });
  const page = await send(url);
  expect(page.body).toMatch(/paused until [\d: -]+: bank outage/);
  expect(page.headers["content-security-policy"]).toMatch(/default-src 'none'.*frame-ancestors 'none'/);

  await send(formIn(page.body, "resume", url), "POST", OWN_FORM);
  expect((await host.admin.job("report"))?.pausedAt).toBeUndefined();

  const readOnly = (await startDashboard(cli, ["--backend", backend, "--read-only"])).url;
  expect(readOnly.search).not.toBe(url.search);
  for (const each of [readOnly, urlWith(readOnly, { job: "report" })]) {
    expect(await pageWith(each, "not run yet")).not.toContain('method="post"');
  }
  for (const action of ["run", "pause", "resume"]) {
    expect((await send(urlWith(readOnly, { action, job: "report" }), "POST", OWN_FORM)).status).toBe(403);
  }
});

test("a Run form starts one run however often it is sent, and the page stays responsive meanwhile", async ({
  cli,
  folder,
}) => {
  const backend = `sqlite:${join(folder, "locks.db")}`;
  const host = await startHost([backend], "web-1");
  const finishes: (() => void)[] = [];
  await host.schedule("report", NEVER, () => new Promise<void>((resolve) => finishes.push(resolve)));
  const dashboard = await startDashboard(cli, ["--backend", backend]);
  const url = urlWith(dashboard.url, { job: "report" });
  const run = formIn(await pageWith(url, "Starts a manual run"), "run", url);

  await Promise.all([send(run, "POST", OWN_FORM), send(run, "POST", OWN_FORM)]);
  await pageWith(url, "has been running on web-1");
  await waitUntil({ what: "the run", timeoutMs: 10_000 }, async () => finishes.length > 0);
  finishes[0]?.();
  await pageWith(url, "Starts a manual run");
  expect((await send(run, "POST", OWN_FORM)).body).toContain("started nothing");

  const page = (await send(url)).body;
  expect(page).toMatch(/requested by \S+ \(dashboard\)/);
  expect(finishes).toHaveLength(1);

  dashboard.signal("SIGINT");
  expect([await dashboard.exited, dashboard.stderr()]).toEqual([130, ""]);
});

test("Ctrl-C withdraws a request that no host has taken", async ({ cli, folder }) => {
  const backend = `sqlite:${join(folder, "locks.db")}`;
  const host = await startHost([backend], "web-1");
  const job = await host.schedule("report", NEVER, () => undefined);
  const dashboard = await startDashboard(cli, ["--backend", backend]);
  const url = urlWith(dashboard.url, { job: "report" });
  const run = formIn(await pageWith(url, "Starts a manual run"), "run", url);
  await job.stop();
  const sent = Promise.allSettled([send(run, "POST", OWN_FORM)]);
  await pageWith(url, "that is waiting for a host");

  dashboard.signal("SIGINT");
  await Promise.all([sent, dashboard.exited]);

  expect(await host.admin.planRun("report")).toMatchObject({ scheduledAt: "now" });
});

test("the demo shows healthy, failing and paused jobs, and takes no port that is in use", async ({ cli }) => {
  const { url } = await startDashboard(cli, ["--demo"]);

  const page = await pageWith(url, "2 of 6 jobs need attention, 1 paused");
  expect(page).toContain("ENOSPC");
  expect(page).toContain("3 of 3 voting");

  const second = cli(["dashboard", "--backend", "memory:", "--port", url.port]);
  expect([await second.exited, second.stderr()]).toEqual([64, expect.stringContaining("the port is in use")]);
});
