/** POSIX locks belong to the process, so a second driver or a backup in that process can take them away. */
import { execFile } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect } from "vitest";
import { runtime } from "../../../../scripts/runtimes.mjs";
import { sqlite } from "../../../../src/backends/sqlite.js";
import { descriptorsOf } from "../../../../src/backends/sqlite/file-locks.js";
import { openLocker } from "../../../../src/config/index.js";
import { grant } from "../../../support/kit.js";
import { test } from "./kit.js";

const run = promisify(execFile);
const APPLICATION = fileURLToPath(new URL("two-copies-process.mjs", import.meta.url));
const CLI = fileURLToPath(new URL("../../../../dist/bin/main.js", import.meta.url));
const REFUSED = { code: "BACKEND_UNSUPPORTED", message: expect.stringContaining("write-ahead log") };

test.for([
  { way: "a URL", outcome: /already has it open/ },
  { way: "a URL, after a bundler has renamed its addon", outcome: /already has it open/ },
  { way: "a URL that is opened first", outcome: /has the table orders/ },
  { way: "a URL that has been used before", outcome: /has the table orders/ },
  { way: "a locker that is closed first", outcome: /^ran$/ },
])("an application with another driver loses no commit to $way", async ({ way, outcome }, { path }) => {
  const { stdout } = await run(await runtime("node-24"), [APPLICATION, path, way]);
  expect(JSON.parse(stdout)).toEqual({ outcome: expect.stringMatching(outcome), orders: 2 });
});

test("a file with other tables is refused by URL, except in the CLI", async ({ path, database }) => {
  const application = database(path);
  application.exec("CREATE TABLE orders (id)");
  application.close();
  const url = `sqlite:${path}`;

  await expect(openLocker({ backends: [url], file: false, env: {} })).rejects.toMatchObject({
    code: "INVALID_CONFIG",
    message: expect.stringContaining("has other tables"),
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

test.runIf(process.platform === "linux")("a refused file is closed at once", async ({ path }) => {
  const create = `const database = new (require("libsql"))(process.argv[1]);
    database.exec("PRAGMA journal_mode = WAL; CREATE TABLE orders (id)");`;
  await run(process.execPath, ["-e", create, path]);

  await expect(openLocker({ backends: [`sqlite:${path}`], file: false, env: {} })).rejects.toThrow(
    "other tables",
  );
  expect(descriptorsOf(path)).toEqual([]);
});

test.for(["closes its locker", "leaves it open"])(
  "a process that %s and ends doesn't delete the log that has replaced its own",
  async (how, { path }) => {
    const script = `
      const { openLocker } = await import("quorum-lock/config");
      const { rmSync, writeFileSync } = await import("node:fs");
      const [, path, how] = process.argv;
      const locker = await openLocker({ backends: ["sqlite:" + path], file: false, env: {} });
      await locker.withLock("k", () => undefined);
      rmSync(path + "-wal");
      writeFileSync(path + "-wal", "another process's commits");
      if (how === "closes its locker") await locker.close();
      process.on("exit", () => console.log("listened"));`;
    const { stdout } = await run(await runtime("node-24"), ["--input-type=module", "-e", script, path, how]);
    expect(stdout).toBe("listened\n");
    expect(readFileSync(`${path}-wal`, "utf8")).toBe("another process's commits");
  },
);

test("a database is refused if its constructor would open another copy of SQLite", ({ path, database }) => {
  const application = database(path);
  const statement = application.prepare.bind(application);
  const prepare = (sql: string) => (sql === "SELECT 1" ? {} : statement(sql));
  expect(() => sqlite(Object.assign(application, { prepare }))).toThrow("default addon");
});

test("no lock is written to a deleted log", async ({ path, ready }) => {
  const opened = await ready(path);
  rmSync(`${path}-wal`);
  await expect(grant(opened, "k")).rejects.toMatchObject(REFUSED);
});
