/** What a new user starts with: a clone that was never built, and an empty folder. */
import { execFile } from "node:child_process";
import { cp, mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { onTestFinished } from "vitest";
import { MAX_NPM_INSTALL_MS, root } from "./installed.js";

const run = promisify(execFile);

export interface Newcomer {
  readonly clone: string;
  readonly project: string;
  /** Runs commands in the project until one fails, and resolves to their stdout. */
  readonly shell: (commands: string) => Promise<string>;
}

/** The clone includes uncommitted changes. Both folders are removed after the test. */
export async function newcomer(): Promise<Newcomer> {
  const home = await mkdtemp(join(tmpdir(), "quorum-lock-newcomer-"));
  onTestFinished(() => rm(home, { recursive: true, force: true }));
  const [clone, project] = [join(home, "quorum-lock"), join(home, "project")];
  await mkdir(project);

  // In a CI container, the checkout belongs to another user.
  const list = ["-c", "safe.directory=*", "ls-files", "--cached", "--others", "--exclude-standard"];
  const { stdout } = await run("git", list, {
    cwd: root,
  });
  for (const file of stdout.trim().split("\n")) await cp(join(root, file), join(clone, file));

  // `npm test` has put our own tools on the PATH.
  const folders = process.env["PATH"]?.split(delimiter).filter((folder) => !folder.includes("node_modules"));
  const env = { ...process.env, PATH: folders?.join(delimiter), npm_config_prefer_offline: "true" };
  const options = { cwd: project, env, timeout: MAX_NPM_INSTALL_MS };
  return {
    clone,
    project,
    shell: async (commands) => (await run("bash", ["-ec", commands], options)).stdout,
  };
}
