/** `npm run screenshot`: photographs `quorum-lock dashboard --demo` for docs/operating/dashboard.md. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { launchChromium } from "./chromium.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const demo = spawn(process.execPath, [`${root}dist/bin/main.js`, "dashboard", "--demo", "--port", "0"], {
  env: { ...process.env, TZ: "UTC" },
  stdio: ["ignore", "pipe", "inherit"],
});
try {
  const [url] = await once(createInterface(demo.stdout), "line", { signal: AbortSignal.timeout(30_000) });
  const browser = await launchChromium();
  try {
    const page = await browser.newPage({ viewport: { width: 1120, height: 600 }, deviceScaleFactor: 1.5 });
    await page.goto(url);
    await page.getByText("import:customers.csv").first().waitFor();
    await page.screenshot({ path: `${root}docs/public/dashboard.png`, fullPage: true });
  } finally {
    await browser.close();
  }
} finally {
  demo.kill();
}
