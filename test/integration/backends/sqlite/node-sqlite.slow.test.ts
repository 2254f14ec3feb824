/** The adapter with node:sqlite, on a version of Node that has it. */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect } from "vitest";
import { runtime } from "../../../../scripts/runtimes.mjs";
import { test } from "./kit.js";

test("a locker works with node:sqlite", async ({ path }) => {
  const node = await runtime("node-24");
  const script = fileURLToPath(new URL("node-sqlite-process.mjs", import.meta.url));
  const { stdout } = await promisify(execFile)(node, [script, path], { timeout: 20_000 });
  expect(JSON.parse(stdout)).toEqual({
    held: "LOCK_HELD",
    released: "released",
    increasing: true,
    listed: ["report 🔒\0"],
    server: expect.stringMatching(/^SQLite 3/) as unknown,
    raised: true,
    secondReleased: "released",
  });
}, 400_000);
