import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { describeInBrowser } from "./browser.js";
import { SITE } from "./serve-site.js";

const PAGES = readdirSync(SITE, { recursive: true, encoding: "utf8" })
  // The page for wrong addresses is empty in its file.
  .filter((file) => file.endsWith(".html") && file !== "404.html")
  .map((file) => file.replace(/(^|\/)index\.html$/, "$1").replace(/\.html$/, ""));

const LAPTOP = { width: 1280, height: 800 };
const PHONE = { width: 390, height: 844 };

const CODES = ["errors.ts", "details.ts"].flatMap((file) => {
  const source = readFileSync(new URL(`../../../src/core/errors/${file}`, import.meta.url), "utf8");
  return [...source.matchAll(/^ {2}\| "([A-Z_]+)"/gm)].map(([, code = ""]) => code);
});

/** What people type, and the page that must come first. */
const SEARCHES = {
  ...Object.fromEntries(CODES.map((code) => [code, `/errors#${code.toLowerCase()}`])),
  LockHeldError: "/errors#lock_held",
  semaphore: "/which-lock#",
  "leader election": "/which-lock#",
  mutex: "/which-lock#",
  cron: "/cron-jobs#",
  "fencing token": "/fencing#",
  withLock: "/api/quorum-lock#withlock",
  createLocker: "/api/quorum-lock#createlocker",
  stuck: "/runbook#a-job-is-stuck",
  simulator: "/simulator#",
};

await describeInBrowser("the site", (open) => {
  test("finds first what helps a reader", async () => {
    const page = await open("/start");
    await page.keyboard.press("Control+k");
    const first = page.locator("#localsearch-list a").first();
    expect(CODES.length).toBeGreaterThan(30);
    for (const [words, link] of Object.entries(SEARCHES)) {
      await page.locator(".VPLocalSearchBox input").fill(words);
      await expect
        .poll(() => first.getAttribute("href"), { message: words, timeout: 10_000 })
        .toContain(link);
    }
  });

  test("previews the simulator's page in its search", async () => {
    const page = await open("/start");
    await page.keyboard.press("Control+k");
    await page.locator(".VPLocalSearchBox input").fill("simulator");
    await page.locator(".excerpt").filter({ hasText: "Kill a server" }).waitFor({ timeout: 15_000 });
  });

  test.each([1024, 1280, 1920])("clips no sample of its start page at a width of %i", async (width) => {
    const page = await open("/", { viewport: { ...LAPTOP, width } });
    const overflows = '[...document.querySelectorAll("pre")].map((pre) => pre.scrollWidth - pre.clientWidth)';
    expect(await page.evaluate(overflows)).toEqual([0]);
  });

  test(
    "opens every page without an error, and none is wider than a phone",
    { timeout: 300_000 },
    async () => {
      const page = await open("/", { viewport: PHONE });
      const start = page.url();
      await page.addScriptTag({ path: fileURLToPath(new URL("follow-link.js", import.meta.url)) });
      const wide: string[] = [];
      for (const path of PAGES) {
        await page.evaluate(`followLink(${JSON.stringify(start + path)})`);
        if (await page.evaluate("hasWidePart()")) wide.push(path);
      }
      expect(wide).toEqual([]);
    },
  );

  test("draws its diagrams", async () => {
    const page = await open("/internals/architecture");
    const drawn =
      '[...document.querySelectorAll(".vp-doc img")].filter((img) => img.naturalWidth > 0).length';
    expect(await page.evaluate(drawn)).toBe(2);
  });

  test("finds a page by its words", async () => {
    const page = await open("/");
    // The page hears keys only when its scripts run.
    const search = page.locator("#localsearch-input");
    while (!(await search.isVisible())) await page.keyboard.press("Control+k");
    await search.fill("paused process");
    await page
      .locator("#localsearch-list a")
      .filter({ hasText: "Fencing tokens: reject stale writes" })
      .first()
      .waitFor();
  });
});
