// A team's dashboard: Chromium, HAProxy with TLS, and an Express application with a cookie login.
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import express, { type Express } from "express";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { launchChromium } from "../../../scripts/chromium.mjs";
import { createDashboard } from "../../../src/operator/dashboard/index.js";
import type { Locker } from "../../../src/index.js";
import { describeWithAllServers } from "../../support/servers/needs.js";
import type { RunningRedis } from "../../support/servers/redis-server.js";
import { startReverseProxy } from "../../support/servers/start-haproxy.js";
import { test } from "../cli/running-cli.js";
import { startHost } from "./running-dashboard.js";

const TRANSPARENT = { mountPath: "/locks", rules: [] as readonly string[] };
const REWRITING = {
  mountPath: "/",
  rules: ["http-request replace-path /locks/?(.*) /\\1", "http-request set-header Host app:3000"],
};

function application(locker: Locker, sessions: Set<string>, mountPath: string): Express {
  return express()
    .get("/login", (_request, response) => response.send('<form method="post"><input name="name"></form>'))
    .post("/login", (_request, response) => {
      const id = randomUUID();
      sessions.add(`session=${id}`);
      // The weakest kind of cookie, which the browser also sends from other sites.
      response.cookie("session", id, { secure: true, httpOnly: true, sameSite: "none" }).redirect("/locks/");
    })
    .use(
      mountPath,
      createDashboard(locker, { authorize: ({ headers }) => sessions.has(headers.cookie ?? "") }),
    );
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
    await page.getByText("invoices").waitFor();
    return page;
  }

  /** A worker holds the lock "invoices", and Alice, who is on call, is looking at it. */
  async function deploy(servers: readonly RunningRedis[], { mountPath, rules } = TRANSPARENT) {
    const urls = servers.map(({ url }) => url);
    const host = await startHost(urls, "worker-1");
    await host.admin.bootstrap();
    await host.acquire("invoices", { keepAlive: true });

    const sessions = new Set<string>();
    const startInstance = async (label: string): Promise<number> => {
      const server = application(await startHost(urls, label), sessions, mountPath).listen(0, "127.0.0.1");
      onTestFinished(() => server.close().closeAllConnections());
      await once(server, "listening");
      return (server.address() as AddressInfo).port;
    };
    const proxy = await startReverseProxy({
      port: await startInstance("web-1"),
      rules,
    });
    onTestFinished(() => proxy.stop());

    const alice = await logIn(proxy.url, "alice");
    return { sessions, proxy, alice };
  }

  test.for([
    { what: "passes requests on", setup: TRANSPARENT, path: "/locks/" },
    { what: "strips the path and rewrites Host", setup: REWRITING, path: "/locks" },
  ])(
    "lets a user log in and browse at $path, behind a proxy that $what",
    async ({ setup, path }, { redises }) => {
      const { proxy, alice } = await deploy(await redises(3), setup);
      await alice.goto(proxy.url + path);
      const paths = new Set<string>();
      alice.on("request", (request) => paths.add(new URL(request.url()).pathname));

      await alice.getByRole("searchbox").fill("payouts");
      await alice.keyboard.press("Enter");
      await alice.getByText("No locks match").waitFor();
      await alice.getByRole("link", { name: "quorum-lock" }).click();
      await alice.getByText("invoices").waitFor();

      expect([...paths]).toEqual([path]);
    },
  );

  test("gives nothing to an anonymous visitor, or to a user whose session has ended", async ({ redises }) => {
    const { sessions, proxy, alice } = await deploy(await redises(3));
    const visitor = await newVisitor();

    expect((await visitor.goto(`${proxy.url}/locks/`))?.status()).toBe(403);
    expect(await visitor.content()).not.toContain("invoices");

    sessions.clear();
    await alice.getByText("you no longer have access").waitFor();
  });

  test.for(["evil.example", "blog.locks.internal"])(
    "doesn't let the hostile origin %s frame it",
    async (name, { redises }) => {
      const { proxy, alice } = await deploy(await redises(3));
      // Any page under that name will do, since the test replaces its content.
      await alice.goto(`https://${name}:${proxy.port}/login`);

      await alice.setContent(`<iframe src="${proxy.url}/locks/"></iframe>`);
      expect(alice.frames()[1]?.url()).toMatch(/^chrome-error:/);
    },
  );
});
