/** Yarn 1 drops the first `--` of a command line, and the options before it. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { MAX_NPM_INSTALL_MS, npmInstall, type Installed } from "../installed.js";

const RUN = ["run", "--key", "backup", "--"];

let project: Installed;
beforeAll(async () => {
  project = await npmInstall({ yarn: "1", libsql: "0.5.29" });
}, MAX_NPM_INSTALL_MS);
afterAll(() => project?.remove());

function yarn(...args: readonly string[]): Promise<{ stdout: string }> {
  const bin = join(project.dir, "node_modules/yarn/bin/yarn.js");
  const env = { ...process.env, QUORUM_LOCK_BACKENDS: `sqlite:${join(project.dir, "locks.db")}` };
  return promisify(execFile)(process.execPath, [bin, "--silent", ...args], { cwd: project.dir, env });
}

test.each([["echo ran"], ["ls -la"], ["df -h"], ["npm run backup -- full"]])(
  "run fails with what to type, for the command %s",
  async (command) => {
    await expect(yarn("quorum-lock", ...RUN, ...command.split(" "))).rejects.toMatchObject({
      code: 64,
      stderr: expect.stringContaining('type "yarn quorum-lock -- run OPTIONS -- COMMAND"'),
    });
  },
);

test("what it says to type works", async () => {
  expect((await yarn("quorum-lock", "--", ...RUN, "echo", "ran")).stdout).toBe("ran\n");
});
