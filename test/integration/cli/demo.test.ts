// `quorum-lock demo`.
import { existsSync } from "node:fs";
import { expect } from "vitest";
import { root } from "../../package/installed.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { test } from "./running-cli.js";

const NODE_OPTIONS = `--import=${new URL("./virtual-time.mjs", import.meta.url).href}`;

test("prints all steps with the library's default settings, and exits 0", async ({ cli }) => {
  const run = cli(["demo", "--fast"], { env: { NODE_OPTIONS }, cwd: root });
  expect([await run.exited, run.stderr()]).toEqual([0, ""]);
  const text = run.stdout();
  const [, adas = ""] = /Her token is (\d+)/.exec(text) ?? [];
  const [, bens = ""] = /His token is (\d+)/.exec(text) ?? [];
  expect(BigInt(bens) > BigInt(adas)).toBe(true);
  const wording = text
    .replaceAll(adas, "ADAS_TOKEN")
    .replaceAll(bens, "BENS_TOKEN")
    .replace(/after [\d.]+m?s/, "after …");
  await expect(wording).toMatchFileSnapshot("../../unit/operator/cli/wording/demo.txt");
  const guides = text.match(/\S+\.md$/gm);
  expect(guides).toContain("docs/locking/guarantees.md");
  expect(guides?.filter((page) => !existsSync(root + page))).toEqual([]);
  expect(text.split("\n").filter((line) => line.length > 80)).toEqual([]);
  // oxlint-disable-next-line no-control-regex -- there must be none where no terminal is
  expect(text).not.toMatch(/\x1b/);
});

test("ends by SIGINT and with one sentence after Ctrl-C", async ({ cli }) => {
  // Ada's lock never expires, so the demo can't finish before the signal arrives.
  const run = cli(["demo"], { env: { NODE_OPTIONS, TIME_STANDS_STILL: "1" } });
  await waitUntil({ what: "the first step", timeoutMs: 60_000 }, async () => run.stdout().includes("1. Ada"));
  run.signal("SIGINT");
  expect(await run.exited).toBe("SIGINT");
  expect(run.stdout()).toMatch(/\nStopped\. Nothing is left behind.*\n$/);
  expect(run.stderr()).toBe("");
});
