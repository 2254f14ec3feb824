/** Tests of the built site in a real browser. */
import type { Browser, BrowserContextOptions, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect } from "vitest";
import { launchChromium } from "../../../scripts/chromium.mjs";
import { describeWithServer } from "../../support/servers/needs.js";
import { serveSite } from "./serve-site.js";

/**
 * Opens a page of the site, such as `/simulator`, in a fresh profile. The test fails if the page logs an
 * error or throws one, at any time.
 */
export type Open = (path: string, options?: OpenOptions) => Promise<Page>;

/** Playwright's, such as `{ colorScheme: "dark", viewport }`, and one of ours. */
interface OpenOptions extends BrowserContextOptions {
  /**
   * The clock of the page runs so many times faster. The simulator waits for a reader, and a test does not
   * read.
   */
  readonly hurry?: number;
}

/**
 * Like `describe`. Use it with `await` at the top level of a test file. Its tests run one after the other.
 */
export async function describeInBrowser(title: string, define: (open: Open) => void): Promise<void> {
  await describeWithServer("chromium", title, () => {
    let browser: Browser;
    let site: Awaited<ReturnType<typeof serveSite>>;
    let errors: string[] = [];

    beforeAll(async () => {
      [browser, site] = await Promise.all([launchChromium(), serveSite()]);
    });
    afterAll(async () => {
      site?.close();
      await browser?.close();
    });
    afterEach(async () => {
      await Promise.all(browser.contexts().map((context) => context.close()));
      const seen = errors;
      errors = [];
      expect(seen, "errors in the browser").toEqual([]);
    });

    define(async (path, { hurry, ...options } = {}) => {
      const context = await browser.newContext(options);
      if (hurry !== undefined) await context.addInitScript(`(${hurryUp})(${hurry})`);
      const page = await context.newPage();
      page.on("pageerror", (error) => errors.push(`${page.url()}: ${error.stack ?? error.message}`));
      page.on("console", (message) => {
        if (message.type() === "error") errors.push(`${page.url()}: ${message.text()}`);
      });
      await page.goto(site.url + path, { waitUntil: "networkidle" });
      return page;
    });
  });
}

/** Runs in the browser. */
const hurryUp = `(rate) => {
  const now = performance.now.bind(performance);
  const later = globalThis.setTimeout;
  performance.now = () => now() * rate;
  globalThis.setTimeout = (run, ms, ...rest) => later(run, (ms ?? 0) / rate, ...rest);
}`;
