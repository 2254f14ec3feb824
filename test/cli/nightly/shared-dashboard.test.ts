// A team's dashboard: Chromium, HAProxy with TLS, and two instances of an Express application with a cookie login.
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import express, { type Express } from "express";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { launchChromium } from "../../../scripts/chromium.mjs";
import { createDashboard, type DashboardUser } from "../../../src/dashboard/index.js";
import type { Locker } from "../../../src/index.js";
import { describeWithAllServers } from "../../tools/servers/needs.js";
import type { RunningRedis } from "../../tools/servers/redis-server.js";
import { startReverseProxy } from "../../tools/servers/start-haproxy.js";
import { test } from "../running-cli.js";
import { scheduleAndFail, startHost } from "../running-dashboard.js";

const TRANSPARENT = { mountPath: "/locks", rules: [] as readonly string[] };
const REWRITING = {
  mountPath: "/",
  rules: ["http-request replace-path /locks/?(.*) /\\1", "http-request set-header Host app:3000"],
};

function application(locker: Locker, sessions: Map<string, DashboardUser>, mountPath: string): Express {
  return express()
    .use(express.urlencoded())
    .get("/login", (_request, response) => response.send('<form method="post"><input name="name"></form>'))
    .post("/login", (request, response) => {
      const { name } = request.body as { name: string };
      const id = randomUUID();
      sessions.set(`session=${id}`, { name, canChange: name === "alice" });
      // The weakest kind of cookie, which the browser also sends with the forms of other sites.
      response.cookie("session", id, { secure: true, httpOnly: true, sameSite: "none" }).redirect("/locks/");
    })
    .use(
      mountPath,
      createDashboard(locker, { authorize: ({ headers }) => sessions.get(headers.cookie ?? "") }),
    );
}

/** Resolves to the status that the browser gets for a form on the page's current origin. */
async function forge(page: Page, action: URL): Promise<number> {
  await page.setContent(`<form method="post" action="${action.href}"><button>Win</button></form>`);
  const response = page.waitForResponse(action.href);
  await page.getByRole("button").click();
  return (await response).status();
}

await describeWithAllServers(["chromium", "haproxy"], "a shared dashboard", () => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await launchChromium(["--host-resolver-rules=MAP * 127.0.0.1"]);
  });
  afterAll(() => browser?.close());

  async function newVisitor(): Promise<Page> {
    // Chromium doesn't know the authority of our test certificate.
    const page = await browser.newPage({ ignoreHTTPSErrors: true });
    onTestFinished(() => page.close());
    page.setDefaultTimeout(60_000);
    return page;
  }

  async function logIn(origin: string, name: string): Promise<Page> {
    const page = await newVisitor();
    await page.goto(`${origin}/login`);
    await page.getByRole("textbox").fill(name);
    await page.keyboard.press("Enter");
    await page.getByText("failed: disk full").waitFor();
    return page;
  }

  /** The job "invoices" has failed once, and Alice, who is on call, is looking at it. */
  async function deploy(servers: readonly RunningRedis[], { mountPath, rules } = TRANSPARENT) {
    const urls = servers.map(({ url }) => url);
    const host = await startHost(urls, "worker-1");
    await host.admin.bootstrap();
    const runs: number[] = [];
    await scheduleAndFail(host, "invoices", ({ scheduledAt }) => {
      if (runs.push(scheduledAt.getTime()) === 1) throw new Error("disk full");
    });

    const sessions = new Map<string, DashboardUser>();
    const startInstance = async (label: string): Promise<number> => {
      const server = application(await startHost(urls, label), sessions, mountPath).listen(0, "127.0.0.1");
      onTestFinished(() => server.close().closeAllConnections());
      await once(server, "listening");
      return (server.address() as AddressInfo).port;
    };
    const proxy = await startReverseProxy({
      getPort: await startInstance("web-1"),
      postPort: await startInstance("web-2"),
      rules,
    });
    onTestFinished(() => proxy.stop());

    const alice = await logIn(proxy.url, "alice");
    const action = await alice.locator("form", { hasText: "Rerun" }).getAttribute("action");
    return { host, runs, sessions, proxy, alice, rerun: new URL(action ?? "", alice.url()) };
  }

  test.for([
    { what: "passes requests on", setup: TRANSPARENT, path: "/locks/" },
    { what: "strips the path and rewrites Host", setup: REWRITING, path: "/locks" },
  ])(
    "lets a user log in and rerun a job at $path, behind a proxy that $what",
    async ({ setup, path }, { redises }) => {
      const { host, runs, proxy, alice } = await deploy(await redises(3), setup);
      await alice.goto(proxy.url + path);
      const paths = new Set<string>();
      alice.on("request", (request) => paths.add(new URL(request.url()).pathname));

      await alice.getByRole("button", { name: "Rerun" }).click();
      expect([...paths]).toEqual([path]);
      await alice.getByText("requested by alice").waitFor();
      await alice.getByRole("link", { name: "Overview" }).click();
      await alice.getByText("1 job, none failing").waitFor();
      await alice.getByRole("searchbox").fill("payouts");
      await alice.keyboard.press("Enter");
      await alice.getByText("No jobs match").waitFor();

      expect([...paths]).toEqual([path]);
      expect(runs).toEqual([runs[0], runs[0]]);
      expect((await host.admin.job("invoices"))?.lastRun?.requestedBy).toBe("alice");
    },
  );

  test("gives nothing to an anonymous visitor, or to a user whose session has ended", async ({ redises }) => {
    const { runs, sessions, proxy, alice, rerun } = await deploy(await redises(3));
    const visitor = await newVisitor();

    expect((await visitor.goto(`${proxy.url}/locks/`))?.status()).toBe(403);
    expect(await visitor.content()).not.toContain("invoices");
    await visitor.goto(`${proxy.url}/login`);
    expect([await forge(visitor, rerun), runs.length]).toEqual([403, 1]);

    sessions.clear();
    await alice.getByText("you no longer have access").waitFor();
  });

  test("lets a read-only user look, but not rerun", async ({ redises }) => {
    const { runs, proxy, rerun } = await deploy(await redises(3));
    const bob = await logIn(proxy.url, "bob");

    expect(await bob.getByRole("button", { name: "Rerun" }).count()).toBe(0);
    await bob.goto(`${proxy.url}/login`);
    expect([await forge(bob, rerun), runs.length]).toEqual([403, 1]);
  });

  test.for(["evil.example", "blog.locks.internal"])(
    "lets the hostile origin %s neither frame it nor rerun",
    async (name, { redises }) => {
      const { runs, proxy, alice, rerun } = await deploy(await redises(3));
      // Any page under that name will do, since the test replaces its content.
      await alice.goto(`https://${name}:${proxy.port}/login`);

      await alice.setContent(`<iframe src="${proxy.url}/locks/"></iframe>`);
      expect.soft(alice.frames()[1]?.url()).toMatch(/^chrome-error:/);
      expect([await forge(alice, rerun), runs.length]).toEqual([403, 1]);
    },
  );
});
