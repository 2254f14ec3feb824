import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { SCENES } from "../../../docs/.vitepress/simulator/scenes.js";
import { describeInBrowser } from "./browser.js";

const LAPTOP = { width: 1280, height: 800 };
const PHONE = { width: 390, height: 844 };
const HURRY = 10;
const TWO_HOLDERS = /had the lock at the same time/;

/** What breaks without a rule, by the name of its button. */
const RULES = {
  "Don't check tokens": /€\d+ is gone/,
  "Don't ask for a majority": TWO_HOLDERS,
  "Let restarted servers vote": TWO_HOLDERS,
  "Start the clock too late": TWO_HOLDERS,
};

const sentence = (page: Page) => page.locator(".lesson .sentence");
const status = (page: Page) => page.locator(".lesson .status");
const playButton = (page: Page, text: string) => page.locator(".lesson .play").filter({ hasText: text });

/** Runs in the browser, and records the selected scene whenever the sentence changes. */
const LISTEN = `
  globalThis.scenesShown = [];
  const sentence = document.querySelector(".lesson .sentence");
  const listen = () =>
    scenesShown.push(document.querySelector('.lesson .tabs [aria-pressed="true"]')?.textContent);
  new MutationObserver(listen).observe(sentence, { childList: true, characterData: true, subtree: true });
  listen();
`;

/** Runs in the browser, and returns the texts that stick out of their boxes or overlap each other. */
const CRAMPED = `() => [...document.querySelectorAll(".lesson .node")].flatMap((node) => {
  const box = node.getBoundingClientRect();
  const texts = [...node.children].map((part) => {
    const range = new Range();
    range.selectNodeContents(part);
    return { text: part.textContent, at: range.getBoundingClientRect() };
  }).filter(({ text }) => text !== "");
  const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top + 2 < b.bottom && b.top + 2 < a.bottom;
  return texts
    .filter(({ at }) => at.left < box.left || at.right > box.right || texts.some((other) => other.at !== at && overlap(at, other.at)))
    .map(({ text }) => text);
})`;

const WATCH_CRAMPED = `
  globalThis.cramped = new Set();
  new MutationObserver(() => (${CRAMPED})().forEach((text) => cramped.add(text)))
    .observe(document.querySelector(".simulator"), { childList: true, subtree: true });
`;

await describeInBrowser("the simulator", (open) => {
  test("plays its scenes by itself, one after the other", async () => {
    const page = await open("/", { viewport: LAPTOP, hurry: HURRY });
    await sentence(page).waitFor();
    await page.evaluate(LISTEN);
    await sentence(page).scrollIntoViewIfNeeded();
    await playButton(page, "Play again").waitFor();
    const scenesShown = (await page.evaluate("scenesShown")) as readonly string[];
    expect([...new Set(scenesShown)]).toEqual(SCENES.map(({ name }) => name));
  });

  test("begins the scene of a button, and pauses", async () => {
    const page = await open("/", { viewport: LAPTOP });
    await sentence(page).scrollIntoViewIfNeeded();
    await page.getByRole("button", { name: "A worker freezes" }).press("Enter");
    await sentence(page).filter({ hasText: "A freezes for" }).waitFor();
    await playButton(page, "Pause").press("Enter");
    await playButton(page, "Play").waitFor();
  });

  test("fits a laptop's screen", async () => {
    const page = await open("/simulator", { viewport: LAPTOP });
    await status(page).filter({ hasText: "A holds the lock" }).waitFor();
    const box = await page.locator(".lesson").boundingBox();
    expect((box?.y ?? 0) + (box?.height ?? Infinity)).toBeLessThanOrEqual(LAPTOP.height);
  });

  test.each(["clients=3", "clients=3&servers=5"])("fits a phone with %s", async (size) => {
    const page = await open(`/simulator#seed=1&${size}`, { viewport: PHONE, hurry: HURRY });
    await page.evaluate(WATCH_CRAMPED);
    await page.locator(".lesson .picture").scrollIntoViewIfNeeded();
    // By then a worker has gone through every step of its job.
    await page.locator(".log .write").nth(2).waitFor();
    expect(await page.evaluate("[...cramped]")).toEqual([]);
  });

  test("shows the log's latest line above the picture", async () => {
    const page = await open("/simulator", { hurry: HURRY });
    await page.getByRole("button", { name: "Don't check tokens" }).click();
    await playButton(page, "Play again").waitFor();
    expect(await sentence(page).textContent()).toBe(await page.locator(".log li").last().textContent());
  });

  test("follows a link to a scenario again after another scene", async () => {
    const page = await open("/simulator");
    const servers = page.getByRole("region", { name: /^Server \d/ });
    for (let clicks = 0; clicks < 2; clicks++) {
      await page.getByRole("button", { name: "A worker freezes" }).click();
      await expect.poll(() => servers.count()).toBeGreaterThan(1);
      await page.getByRole("link", { name: "a single server" }).click();
      await expect.poll(() => servers.count()).toBe(1);
    }
  });

  test("kills a server with a click, and starts it with the keyboard", async () => {
    const page = await open("/simulator");
    const server = page.getByRole("region", { name: "Server 1" });
    await server.getByRole("button", { name: "Kill Server 1" }).click();
    await server.getByText("down").waitFor();
    await server.getByRole("button", { name: "Start Server 1" }).press("Enter");
    await server.getByText("down").waitFor({ state: "detached" });
  });

  test.each(Object.entries(RULES))("breaks without a rule: %s", async (name, broken) => {
    const page = await open("/simulator", { hurry: HURRY });
    await page.getByRole("button", { name }).press("Enter");
    await sentence(page).filter({ hasText: broken }).waitFor();
    await playButton(page, "Play again").waitFor();
  });

  test("turns a rule on again with a second click, and its address follows", async () => {
    const page = await open("/simulator", { hurry: HURRY });
    const rule = page.getByRole("button", { name: "Don't ask for a majority" });
    await rule.click();
    await sentence(page).filter({ hasText: TWO_HOLDERS }).waitFor();
    expect(page.url()).toContain("without=majority");

    await rule.click();
    expect(page.url()).not.toContain("without");
    expect(page.url()).toContain("faults=1-cut-A3-600");
    await page.locator(".log li").filter({ hasText: "Accepted" }).nth(1).waitFor();
    expect(await page.locator(".log").innerText()).not.toContain("Broken");
    expect(await rule.getAttribute("aria-pressed")).toBe("false");
  });

  test("a link replays its run exactly, with the clicks in it", async () => {
    const page = await open("/simulator#seed=5&without=fencing", { hurry: HURRY });
    await page.getByRole("button", { name: "Freeze Worker A" }).click();
    await page.getByRole("button", { name: "Kill Server 3" }).click();
    await page.locator(".log li").nth(7).waitFor();
    const link = await page.getByText("Link to this run").getAttribute("href");
    expect(link).toMatch(/faults=\d+-pause-A,\d+-kill-3$/);
    const again = await open(`/simulator${link}`, { hurry: HURRY });
    await again.locator(".log li").nth(7).waitFor();
    const lines = async (of: Page): Promise<readonly string[]> =>
      (await of.locator(".log li").allTextContents()).slice(0, 8);
    expect(await lines(again)).toEqual(await lines(page));
  });

  test("an article shows its world, which also opens in the simulator", async () => {
    const page = await open("/internals/redlock", { hurry: HURRY });
    const world = page.locator(".lesson").last();
    await world.getByRole("button", { name: "Play" }).click();
    await world.locator(".sentence").filter({ hasText: TWO_HOLDERS }).waitFor();
    await world.getByText("Open in the simulator").click();
    await page.getByRole("heading", { name: "Simulator" }).waitFor();
    await page.locator('.lesson.full [aria-pressed="true"]').filter({ hasText: "Start the clock" }).waitFor();
  });
});
