/** A command that runs as another user can leave the write-ahead log and its index behind. */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect } from "vitest";
import { runtime } from "../../../../scripts/runtimes.mjs";
import { test } from "./kit.js";

const run = promisify(execFile);
const SCRIPT = fileURLToPath(new URL("second-user-process.mjs", import.meta.url));

/** An explicit exit leaves the log behind with every driver. */
const FIRST_USER = `const { openLocker } = await import("quorum-lock/config");
  const locker = await openLocker({ backends: ["sqlite:" + process.argv[1]], file: false, env: {} });
  await locker.withLock("first", () => undefined);
  process.exit();`;

const DENIALS = [
  { suffixes: ["", "-wal", "-shm"], mode: "444" },
  { suffixes: ["-wal"], mode: "444" },
  { suffixes: ["-shm"], mode: "444" },
  { suffixes: ["-wal", "-shm"], mode: "000" },
];

test.for(DENIALS)("names the permission if $suffixes have the mode $mode", async (denial, { path }) => {
  const { denied } = await outcomesOn(process.execPath, path, denial);
  expect(denied).toContain("lacks permission to write to");
  for (const suffix of denial.suffixes) expect(denied).toContain(path + suffix);
  expect(denied).not.toContain("restart");
});

// libsql keeps a read-only index until the garbage collector has closed its connections.
test.for(DENIALS)(
  "node:sqlite locks as soon as $suffixes no longer have the mode $mode",
  async (denial, { path }) => {
    expect(await outcomesOn(await runtime("node-24"), path, denial)).toEqual({
      denied: expect.stringContaining("lacks permission to write to"),
      allowed: "ran",
    });
  },
);

async function outcomesOn(node: string, path: string, { mode, suffixes }: (typeof DENIALS)[number]) {
  await run(node, ["--input-type=module", "-e", FIRST_USER, path]);
  const { stdout } = await run(node, [SCRIPT, path, mode, ...suffixes]);
  return JSON.parse(stdout) as { readonly denied: string; readonly allowed: string };
}
