// The dashboard in a real browser, on three real servers.
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { Browser, BrowserContextOptions, Page } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { launchChromium } from "../../../scripts/chromium.mjs";
import { describeWithServer } from "../../support/servers/needs.js";
import type { RunningRedis } from "../../support/servers/redis-server.js";
import { respCall } from "../../support/servers/resp-call.js";
import { test, type RunningCli } from "../cli/running-cli.js";
import { startDashboard, startHost } from "./running-dashboard.js";

const PHONE = { viewport: { width: 360, height: 740 } };
const KEPT = { keepAlive: true };
const WITHIN_MS = 60_000;

/** Runs in the browser, and returns where a word is drawn within an element. */
const LEFT_OF_WORD = `(selector, word) => {
  const texts = document.createTreeWalker(document.querySelector(selector), NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const at = texts.currentNode.data.indexOf(word);
    if (at === -1) continue;
    const range = new Range();
    range.setStart(texts.currentNode, at);
    range.setEnd(texts.currentNode, at + word.length);
    return range.getBoundingClientRect().left;
  }
}`;

await describeWithServer("chromium", "the dashboard", () => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await launchChromium(["--host-resolver-rules=MAP evil.example 127.0.0.1"]);
  });
  afterAll(() => browser?.close());

  /** `errors` collects script errors, violations of the content security policy, and dialogs. */
  async function open(url: URL | string, options: BrowserContextOptions = {}) {
    const page = await browser.newPage(options);
    onTestFinished(() => page.close());
    page.setDefaultTimeout(WITHIN_MS);
    const errors: string[] = [];
    page.on("pageerror", ({ message }) => errors.push(message));
    page.on("dialog", (dialog) => errors.push(`dialog: ${dialog.message()}`));
    page.on("console", (message) => message.type() === "error" && errors.push(message.text()));
    await page.goto(String(url));
    return { page, errors };
  }

  async function deploy(
    cli: (args: readonly string[]) => RunningCli,
    servers: readonly RunningRedis[],
    label = "web-1",
  ) {
    const urls = servers.map(({ url }, i) => `${url}?name=redis-${"abc"[i]}`);
    const host = await startHost(urls, label);
    await host.admin.bootstrap();
    return { host, urls, dashboard: await startDashboard(cli, ["--backend", urls.join()]) };
  }

  const shows = (page: Page, text: string | RegExp): Promise<void> => page.getByText(text).first().waitFor();
  const overflowOf = (page: Page): Promise<number> =>
    page.evaluate("document.documentElement.scrollWidth - document.documentElement.clientWidth");

  test("shows a lock and its holder until it is released", async ({ cli, redises }) => {
    const { host, dashboard } = await deploy(cli, await redises(3));
    const { page, errors } = await open(dashboard.url);
    await shows(page, "No locks found");

    const lease = await host.acquire("invoices", KEPT);
    await shows(page, "invoices");
    expect(await page.locator("#locks tbody").innerText()).toMatch(/invoices\s+held\s+web-1/);

    await lease.release();
    await shows(page, "No locks found");

    expect(errors).toEqual([]);
  });

  test("keeps a selection while other rows come and go", async ({ cli, redises }) => {
    const { host, dashboard, urls } = await deploy(cli, await redises(3));
    const older = await host.acquire("archive", KEPT);
    await host.acquire("payouts", KEPT);
    const { page, errors } = await open(dashboard.url);
    const keys = page.locator("#locks th.key");
    await keys.getByText("payouts").selectText();

    await older.release();
    await keys.getByText("archive").waitFor({ state: "detached" });
    await host.acquire("invoices", KEPT);
    await shows(page, "invoices");
    // A lock with a waiter moves to the top.
    void (await startHost(urls, "web-2")).acquire("invoices").catch(() => undefined);
    await keys.first().getByText("invoices").waitFor();

    expect(await keys.allInnerTexts()).toEqual(["invoices", "payouts"]);
    expect(await page.evaluate("String(getSelection())")).toBe("payouts");
    expect(errors).toEqual([]);
  });

  test("filters by status, and doesn't call an outage empty", async ({ cli, redises }) => {
    const servers = await redises(3);
    const { host, dashboard } = await deploy(cli, servers);
    const { token } = await host.acquire("payouts", KEPT);
    await host.acquire("not-a-min-hold", KEPT);
    await host.tryWithLock("report", { minHoldMs: 600_000 }, () => undefined);
    const { page } = await open(dashboard.url);
    await shows(page, "report");

    const keys = (): Promise<string[]> => page.locator("#locks th.key").allInnerTexts();
    const [text, status] = [page.getByRole("searchbox"), page.getByRole("combobox")];
    await status.selectOption("min-hold");
    await text.press("Enter");
    await expect.poll(keys).toEqual(["report"]);

    await status.selectOption("");
    await text.fill(String(token));
    await text.press("Enter");
    await expect.poll(keys).toEqual(["payouts"]);
    await shows(page, "held: a quorum");

    await page.goBack();
    await expect.poll(keys).toEqual(["report"]);
    expect([await text.inputValue(), await status.inputValue()]).toEqual(["", "min-hold"]);

    for (const server of servers) await server.stop();
    await shows(page, "can't say which locks are held");
  });

  test("works by keyboard, and a refresh keeps the focus and the input", async ({ cli, redises }) => {
    const { host, dashboard } = await deploy(cli, await redises(3));
    await host.acquire("payouts", KEPT);
    const { page, errors } = await open(dashboard.url);
    const tabTo = async (id: string): Promise<void> => {
      for (
        let presses = 0;
        !(await page.evaluate<string>("document.activeElement.id")).startsWith(id);
        presses++
      ) {
        expect(presses).toBeLessThan(20);
        await page.keyboard.press("Tab");
      }
    };
    await shows(page, "payouts");

    await tabTo("filter");
    await page.keyboard.type("bank ");
    await host.acquire("archive", KEPT);
    await shows(page, "archive");
    await page.keyboard.type("outage\n");

    await shows(page, "No locks match");
    expect(await page.getByRole("searchbox").inputValue()).toBe("bank outage");
    expect(errors).toEqual([]);
  });

  test("treats keys and labels as text, and fits them on a phone", async ({ cli, redises }) => {
    const markup = `"'><img src=x onerror=alert(1)><script>alert(2)</script>`;
    const name = `${markup}&q=other#\u202e\n${"W".repeat(300)}`;
    const { host, dashboard } = await deploy(cli, await redises(3), markup);
    await host.acquire(name, KEPT);
    const { page, errors } = await open(`${dashboard.url.href}&q=${encodeURIComponent(markup)}`, PHONE);

    await page.locator("#locks tbody").waitFor();
    expect(await page.locator("main img, main script").count()).toBe(0);
    expect(await page.locator("main").innerText()).not.toContain("\u202e");
    expect(await overflowOf(page)).toBe(0);
    expect(errors).toEqual([]);
  });

  test("finds a key that was copied from the page, and shows its token on a phone", async ({
    cli,
    redises,
  }) => {
    const { host, dashboard } = await deploy(cli, await redises(3));
    const { token } = await host.acquire('say  "hi"\\\n\u202e', KEPT);
    await host.acquire("other", KEPT);
    const { page } = await open(dashboard.url, PHONE);
    await shows(page, "other");

    await page
      .getByRole("searchbox")
      .fill(await page.locator("#locks tbody th", { hasText: "say" }).innerText());
    await page.keyboard.press("Enter");
    await page.waitForURL(/q=/);
    expect(await page.locator("#locks tbody").allInnerTexts()).toEqual([expect.stringContaining(`${token}`)]);
    expect(await overflowOf(page)).toBe(0);
  });

  test("selects a whole key with one click", async ({ cli, redises }) => {
    const { host, dashboard } = await deploy(cli, await redises(3));
    await host.acquire("invoice:2027-01/acme", KEPT);
    const { page } = await open(dashboard.url);

    await page.getByText("invoice:2027-01/acme").click();
    expect(await page.evaluate("String(getSelection())")).toBe("invoice:2027-01/acme");
  });

  test("keeps its own words in order beside a right-to-left label", async ({ cli, redises }) => {
    const { host, dashboard } = await deploy(cli, await redises(3), "תשלומים");
    await host.acquire("payouts", KEPT);
    const { page } = await open(dashboard.url);
    await shows(page, "תשלומים");

    const leftOf = (word: string): Promise<number> =>
      page.evaluate(`(${LEFT_OF_WORD})("#locks td.text", ${JSON.stringify(word)})`);
    expect(await leftOf("תשלומים")).toBeLessThan(await leftOf("on"));
  });

  test("says on a phone's first screen whether locking works", async ({ cli, redises }) => {
    const servers = await redises(3);
    const [first, second] = servers as [RunningRedis, RunningRedis];
    const { dashboard } = await deploy(cli, servers);
    const { page } = await open(dashboard.url, PHONE);
    const demandReplica = ({ port }: RunningRedis): Promise<unknown> =>
      respCall({ port, timeoutMs: WITHIN_MS }, ["CONFIG", "SET", "min-replicas-to-write", "1"]);
    const notice = page.locator(".notice").first();

    await demandReplica(first);
    await shows(page, "one more failure halts locking");
    expect(await page.locator(".notice").allInnerTexts()).toEqual([expect.stringMatching(/^Locking works/)]);

    await demandReplica(second);
    await shows(page, "1 of 3 ready");
    expect(await notice.innerText()).toMatch(/^Locking doesn't work.*cannot be granted or renewed/);
    const box = await notice.boundingBox();
    expect((box?.y ?? 0) + (box?.height ?? Infinity)).toBeLessThan(PHONE.viewport.height);
  });

  test("keeps the other columns as wide beside a long key", async ({ cli, redises }) => {
    const { host, dashboard } = await deploy(cli, await redises(3), "monthly-payouts");
    await host.acquire("short", KEPT);
    const { page } = await open(dashboard.url);
    const holder = page.locator("#locks tbody", { hasText: "short" }).locator("td.text");
    const before = await holder.boundingBox();

    await host.acquire("W".repeat(400), KEPT);
    await shows(page, "WWW");
    const after = await holder.boundingBox();
    expect(after?.height).toBeLessThan(1.2 * (before?.height ?? 0));
    expect(after?.width).toBeGreaterThan(0.9 * (before?.width ?? Infinity));
  });

  test("points to the new URL after a restart of the command", async ({ cli }) => {
    const dashboard = await startDashboard(cli, ["--demo"]);
    const { page } = await open(dashboard.url);
    dashboard.signal("SIGTERM");
    await dashboard.exited;

    await startDashboard(cli, ["--demo", "--port", dashboard.url.port]);
    await shows(page, "open the new URL that it printed");
  });

  test("gives a hostile page nothing, even if that page knows the token", async ({ cli, redises }) => {
    const { host, dashboard } = await deploy(cli, await redises(3));
    await host.acquire("payouts", KEPT);
    const { href, search, port } = dashboard.url;
    const hostile = createServer((_request, response) => {
      response.setHeader("content-type", "text/html");
      response.end(`<iframe src="${href}"></iframe>`);
    });
    await once(hostile.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => hostile.close().closeAllConnections());

    for (const hostname of ["evil.example", "127.0.0.1"]) {
      const { page } = await open(`http://${hostname}:${(hostile.address() as AddressInfo).port}`);
      expect(await page.frames()[1]?.content()).not.toContain("payouts");
      expect(
        await page.evaluate(`fetch("${href}").then((response) => response.text(), () => "blocked")`),
      ).toBe("blocked");
    }
    const rebound = await open(`http://evil.example:${port}/${search}`);
    await shows(rebound.page, "this Host value is not allowed");
  });

  test("shows a dead server, a lost quorum, and that its data is incomplete or stale", async ({
    cli,
    redises,
  }) => {
    const servers = await redises(3);
    const { host, dashboard } = await deploy(cli, servers);
    await host.acquire("payouts", KEPT);
    const { page } = await open(dashboard.url);
    await shows(page, "payouts");

    await servers[2]?.kill();
    await shows(page, "one more failure halts locking");
    expect(await page.locator("#backends tr").first().innerText()).toMatch(/redis-c\s+unreachable/);

    await servers[1]?.freeze();
    await shows(page, /no quorum.*redis-b.*redis-c/i);
    await page.locator("#to-backends").getByText("no quorum").waitFor();
    await shows(page, /held locks may be missing.*redis-b.*redis-c/);
    expect(await page.locator("#to-locks").innerText()).toMatch(/at least|unknown/);

    dashboard.signal("SIGTERM");
    expect(await dashboard.exited).toBe(0);
    await shows(page, "This page is stale");
  });

  test("drops its findings once the servers have recovered", async ({ cli, redises }) => {
    const servers = await redises(3);
    const [slow, restarted] = servers as [RunningRedis, RunningRedis];
    const { dashboard } = await deploy(cli, servers);
    const findingsOf = (page: Page): Promise<string[]> => page.locator("#backends .note").allInnerTexts();
    const before = await open(dashboard.url);
    await shows(before.page, "3 of 3 ready");
    const usual = await findingsOf(before.page);

    // This dashboard's connection opens slowly, because the server stalls for a while.
    await slow.freeze();
    const urls = servers.map(({ url }, i) => `${url}?name=redis-${"abc"[i]}`);
    const { page } = await open((await startDashboard(cli, ["--backend", urls.join()])).url);
    await slow.thaw();
    await restarted.kill();
    await shows(page, "one more failure halts locking");
    await restarted.restart("lost");
    await (await startHost(urls, "web-2")).acquire("leader", KEPT);

    await expect.poll(() => findingsOf(page), { timeout: WITHIN_MS }).toEqual(usual);
  });

  test("stays small with 10,000 locks, and finds one of them", async ({ cli, redises }) => {
    const { host, dashboard } = await deploy(cli, await redises(3));
    const each = (count: number, make: (i: number) => Promise<unknown>) =>
      Promise.all(Array.from({ length: count }, (_, i) => make(i)));
    for (let i = 0; i < 20; i++)
      await each(500, (j) => host.acquire(`order:${500 * i + j}`, { ttlMs: 600_000, keepAlive: false }));
    const { page, errors } = await open(dashboard.url);

    await shows(page, "10000 locks");
    expect((await page.content()).length).toBeLessThan(150_000);

    await page.locator("#locks").getByRole("link", { name: "Next" }).click();
    await shows(page, "51–100 of 10000");
    await page.getByRole("searchbox").fill("order:7777");
    await page.keyboard.press("Enter");
    await shows(page, "order:7777");
    expect(await page.locator("#locks tbody").allInnerTexts()).toEqual([
      expect.stringMatching(/order:7777\s+held\s+web-1/),
    ]);
    expect(errors).toEqual([]);
  });
});
