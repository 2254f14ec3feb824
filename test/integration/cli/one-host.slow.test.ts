// The command line without a server: with no backend at all, or with a SQLite file.
import { spawnSync, type SpawnSyncReturns } from "node:child_process";
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { runtime } from "../../../scripts/runtimes.mjs";
import { COMMANDS } from "./commands.js";
import { DEPENDENCIES, linkPackages } from "../../package/installed.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { MAIN, test } from "./running-cli.js";

/** Without the configuration of this process. */
function envOf(folder: string): Record<string, string> {
  return { HOME: folder, QUORUM_LOCK_BACKENDS: "", QUORUM_LOCK_CONFIG: "" };
}

function withFile(folder: string): Record<string, string> {
  return { ...envOf(folder), QUORUM_LOCK_BACKENDS: `sqlite:${join(folder, "locks.db")}` };
}

/** Adds a line at its begin and its end. No other process may write in between. */
function section(log: string, seconds = "0.05"): readonly string[] {
  const script = `echo "in $QUORUM_LOCK_TOKEN" >> "$0"; sleep ${seconds}; echo "out $QUORUM_LOCK_TOKEN" >> "$0"`;
  return ["sh", "-c", script, log];
}

const REQUIRED_ARGUMENTS: Readonly<Record<string, readonly string[]>> = {
  run: ["--key", "k", "--", "echo", "started"],
  inspect: ["k"],
  release: ["k", "--force"],
  "raise-token": ["k", "--at-least", "5"],
  quarantine: ["a"],
};

test.concurrent.for(COMMANDS.filter(({ options }) => options.includes("backend")).map(({ name }) => name))(
  "without a backend, %s fails, creates nothing, and shows the URL for a single host",
  async (name, { cli, folder }) => {
    const run = cli([name, ...(REQUIRED_ARGUMENTS[name] ?? [])], { env: envOf(folder), cwd: folder });
    expect([await run.exited, run.stdout(), readdirSync(folder)]).toEqual([64, "", []]);
    expect(run.stderr()).toMatch(
      /^quorum-lock: no backend is configured: .*QUORUM_LOCK_BACKENDS.* sqlite:\/\S+\n$/,
    );
  },
);

test("after kill -9 of a holder, its command is terminated, the lock expires, and the next token is higher", async ({
  cli,
  folder,
}) => {
  const log = join(folder, "log");
  const options = { env: withFile(folder), cwd: folder };
  const holder = cli(["run", "--key", "k", "--ttl", "8s", "--", ...section(log, "60")], options);
  await waitUntil({ what: "a holder", timeoutMs: 20_000, detail: holder.stderr }, async () => {
    return linesOf(log).length === 1;
  });
  holder.signal("SIGKILL");
  const killedMs = performance.now();
  const refused = cli(["run", "--key", "k", "--wait", "0", "--", ...section(log)], options);
  const next = cli(["run", "--key", "k", "--wait", "1m", "--", ...section(log)], options);
  expect(await refused.exited, refused.stderr()).toBe(75);
  expect(await next.exited, next.stderr()).toBe(0);
  expect(performance.now() - killedMs).toBeLessThan(30_000);
  const [first = "", second = "", third] = linesOf(log);
  expect([first, second, third]).toEqual([first, second, second.replace("in", "out")]);
  expect(BigInt(second.replace("in ", ""))).toBeGreaterThan(BigInt(first.replace("in ", "")));
});

test("on a Node with node:sqlite, a file needs no package, and prints no warning of Node's", async ({
  folder,
}) => {
  const node = await runtime("node-24");
  const main = await bare(folder);
  const run = (): { stdout: string; stderr: string; status: number | null } =>
    spawnSync(node, [main, "run", "--key", "k", "--", "echo", "locked"], {
      encoding: "utf8",
      cwd: folder,
      env: { ...process.env, ...withFile(folder) },
      timeout: 30_000,
    });
  const { stdout, stderr, status } = run();
  expect([status, stdout, stderr]).toEqual([0, "locked\n", ""]);
}, 400_000);

test("with a SQLite backend but no driver, one line says how to get a driver", async ({ cli, folder }) => {
  const run = cli(["run", "--backend", `sqlite:${folder}/locks.db`, "--key", "k", "--", "true"], {
    env: withoutNodeSqlite(folder),
    cwd: folder,
    main: await bare(folder),
  });
  expect(await run.exited).toBe(64);
  expect(run.lines().at(-1)).toMatch(
    /^quorum-lock: SQLite files need Node 22\.13 or newer \(this is v\S+\), or one of the packages libsql, better-sqlite3, none of which is installed: npm install libsql \(add -g if quorum-lock is installed globally\)$/,
  );
});

test("npm start needs no server, says that its backends are simulated, and doesn't warn", ({ folder }) => {
  const { status, stdout, stderr } = npmStart(envOf(folder));
  expect([status, stderr]).toEqual([0, ""]);
  expect(stdout).toMatch(/simulated/);
  // A clone has no node_modules/quorum-lock.
  expect(stdout).toContain(" docs/start.md\n");
});

test("on Windows, run exits before it opens a backend or starts the command", async ({ cli, folder }) => {
  const run = cli(["run", "--key", "k", "--", "echo", "started"], { env: asWindows(folder), cwd: folder });
  expect([await run.exited, run.stdout()]).toEqual([64, ""]);
  expect(run.stderr()).toMatch(/^quorum-lock: run is not supported on Windows.* WSL.*\n$/);
  expect(existsSync(join(folder, "locks.db"))).toBe(false);
});

/** Skips the build, which has already happened. */
function npmStart(env: Record<string, string>): SpawnSyncReturns<string> {
  const root = join(MAIN, "..", "..", "..");
  const { scripts } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
    scripts: { start: string };
  };
  return spawnSync(`${scripts.start.replace("node scripts/build.mjs && ", "")} --fast`, {
    shell: true,
    cwd: root,
    env: { ...process.env, ...env },
    encoding: "utf8",
    timeout: 60_000,
  });
}

function asWindows(folder: string): Record<string, string> {
  return withPreload(folder, 'Object.defineProperty(process, "platform", { value: "win32" });');
}

/** Makes any Node look like Node 20, which has no node:sqlite. */
function withoutNodeSqlite(folder: string): Record<string, string> {
  return withPreload(folder, "process.getBuiltinModule = () => undefined;");
}

/** An environment in which every Node process runs `code` first. */
function withPreload(folder: string, code: string): Record<string, string> {
  const file = join(folder, "preload.cjs");
  writeFileSync(file, code);
  return { ...withFile(folder), NODE_OPTIONS: `--require ${JSON.stringify(file)}` };
}

/** A copy of the command line without any database client. */
async function bare(folder: string): Promise<string> {
  const target = join(folder, "bare");
  cpSync(join(MAIN, "..", ".."), join(target, "dist"), { recursive: true });
  writeFileSync(join(target, "package.json"), '{ "type": "module", "version": "0.0.0" }');
  await linkPackages(target, DEPENDENCIES);
  return join(target, "dist", "bin", "main.js");
}

function linesOf(log: string): readonly string[] {
  try {
    return readFileSync(log, "utf8").split("\n").slice(0, -1);
  } catch {
    return [];
  }
}
