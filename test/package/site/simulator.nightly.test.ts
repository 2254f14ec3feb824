import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { SCENES } from "../../../docs/.vitepress/simulator/scenes.js";
import { describeInBrowser } from "./browser.js";

const LAPTOP = { width: 1280, height: 800 };
const HURRY = 10;
const TWO_HOLDERS = /both have the lock|had the lock at the same time/;

/** What breaks without a rule, by the name of its button. */
const RULES = {
  "Don't check tokens": /€\d+ is gone/,
  "Don't ask for a majority": TWO_HOLDERS,
  "Let restarted servers vote": TWO_HOLDERS,
  "Start the clock too late": TWO_HOLDERS,
};

const sentence = (page: Page) => page.locator(".lesson .sentence");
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
    await sentence(page).filter({ hasText: "A freezes while holding the lock" }).waitFor();
    await playButton(page, "Pause").press("Enter");
    await playButton(page, "Play").waitFor();
  });

  test("fits a laptop's screen", async () => {
    const page = await open("/simulator", { viewport: LAPTOP });
    await sentence(page).filter({ hasText: "has the lock" }).waitFor();
    const box = await page.locator(".lesson").boundingBox();
    expect((box?.y ?? 0) + (box?.height ?? Infinity)).toBeLessThanOrEqual(LAPTOP.height);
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

  test("turns all rules on again, and its address follows", async () => {
    const page = await open("/simulator", { hurry: HURRY });
    const broken = page.getByRole("button", { name: "Don't ask for a majority" });
    await broken.click();
    await sentence(page).filter({ hasText: TWO_HOLDERS }).waitFor();

    expect(page.url()).toContain("without=majority");

    await page.getByRole("button", { name: "Keep all the rules" }).click();
    await sentence(page).filter({ hasText: "has the lock, with token 2" }).waitFor();
    expect(await sentence(page).innerText()).not.toContain("Broken");
    expect(page.url()).not.toContain("without");
    expect(await broken.getAttribute("aria-pressed")).toBe("false");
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
