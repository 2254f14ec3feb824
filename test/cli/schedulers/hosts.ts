/** The recipes of `docs/jobs/scheduled-jobs.md`, on hosts that share their backends. */
import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface, type Interface } from "node:readline";
import { fileURLToPath } from "node:url";
import { expect } from "vitest";

export const ROOT: string = fileURLToPath(new URL("../../..", import.meta.url));
const PAGE = readFileSync(join(ROOT, "docs/jobs/scheduled-jobs.md"), "utf8");

/** The first block below a heading. */
export function block(heading: string, page: string = PAGE): string {
  const [, code] =
    new RegExp(`^##? ${heading}\n[\\s\\S]*?^\`\`\`\\w+\n([\\s\\S]*?)^\`\`\``, "m").exec(page) ?? [];
  return code ?? expect.fail(`no recipe for ${heading}`);
}

/** Hosts that share their backends. */
export interface Hosts {
  /** For the files of a test. The backends are there too. */
  readonly folder: string;
  /** Names the backends. */
  readonly env: NodeJS.ProcessEnv;
  /** Starts a script on a new host, and returns the lines that it prints. */
  start(program: string, options?: StartOptions): Interface;
  /** Kills all hosts and removes the folder. */
  remove(): Promise<void>;
}

interface StartOptions {
  /** For Node. */
  readonly args?: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
}

export async function createHosts(): Promise<Hosts> {
  const folder = await mkdtemp(join(tmpdir(), "quorum-lock-schedulers-"));
  const backends = ["a", "b", "c"].map((name) => `sqlite:${join(folder, name)}`);
  const env = { ...process.env, QUORUM_LOCK_BACKENDS: backends.join() };
  const children: ChildProcess[] = [];
  return {
    folder,
    env,
    start(program, { args = [], env: more = {} } = {}) {
      const child = spawn(process.execPath, [...args, "--input-type=module", "--eval", program], {
        cwd: ROOT,
        env: { ...env, ...more },
        stdio: ["ignore", "pipe", "inherit"],
      });
      children.push(child);
      return createInterface(child.stdout);
    },
    async remove() {
      const ended = children.map(async (child) => {
        const exit = once(child, "exit");
        if (child.kill("SIGKILL")) await exit;
      });
      await Promise.all(ended);
      await rm(folder, { recursive: true, force: true });
    },
  };
}
