/** POSIX locks belong to the process, so a second driver or a backup in that process can take them away. */
import { execFile } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect } from "vitest";
import { runtime } from "../../../scripts/runtimes.mjs";
import { sqlite } from "../../../src/backends/sqlite.js";
import { openLocker } from "../../../src/config/index.js";
import { grant } from "../../tools/kit.js";
import { test } from "./kit.js";

const run = promisify(execFile);
const APPLICATION = fileURLToPath(new URL("two-copies-process.mjs", import.meta.url));
const CLI = fileURLToPath(new URL("../../../dist/bin/main.js", import.meta.url));
const REFUSED = { code: "BACKEND_UNSUPPORTED", message: expect.stringContaining("write-ahead log") };

test.for([
  { way: "the renewal worker", outcome: /^ran$/ },
  { way: "a URL", outcome: /already has it open/ },
  { way: "a URL that is opened first", outcome: /has the table orders/ },
  { way: "a URL that has been used before", outcome: /has the table orders/ },
  { way: "a locker that is closed first", outcome: /^ran$/ },
])("an application with another driver loses no commit to $way", async ({ way, outcome }, { path }) => {
  const { stdout } = await run(await runtime("node"), [APPLICATION, path, way]);
  expect(JSON.parse(stdout)).toEqual({ outcome: expect.stringMatching(outcome), orders: 2 });
});

test("a file with other tables is refused by URL, except in the CLI", async ({ path, database }) => {
  const application = database(path);
  application.exec("CREATE TABLE orders (id)");
  application.close();
  const url = `sqlite:${path}`;

  await expect(openLocker({ backends: [url], file: false, env: {} })).rejects.toMatchObject({
    code: "INVALID_CONFIG",
    message: expect.stringContaining("has the table orders"),
  });
  const command = ["run", "--backend", url, "--key", "k", "--", "echo", "ran"];
  expect((await run(process.execPath, [CLI, ...command])).stdout).toBe("ran\n");
});

test.runIf(process.platform === "linux").for(["", "-shm"])(
  "after the process has read locks.db%s, neither an old nor a new session grants a lock",
  async (suffix, { path, ready, session, database }) => {
    const old = await ready(path);
    await grant(old, "before");

    readFileSync(path + suffix);
    for (const each of [old, session(sqlite(database(path)))])
      await expect(grant(each, "after")).rejects.toMatchObject(REFUSED);
  },
);

test("no lock is written to a deleted log", async ({ path, ready }) => {
  const opened = await ready(path);
  rmSync(`${path}-wal`);
  await expect(grant(opened, "k")).rejects.toMatchObject(REFUSED);
});
