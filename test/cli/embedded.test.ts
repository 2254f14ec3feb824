// Without a configuration, processes of one host share a file of this user.
import { spawnSync, type SpawnSyncReturns } from "node:child_process";
import { chmodSync, cpSync, existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { runtime } from "../../scripts/runtimes.mjs";
import { DEPENDENCIES, linkPackages } from "../docs/package/installed.js";
import { waitUntil } from "../tools/servers/wait-until.js";
import { MAIN, test } from "./running-cli.js";

const SAYS =
  /^quorum-lock: no backend is configured, so this lock only applies to this user's processes on this host \(\S+\/quorum-lock\/locks\.db\); set QUORUM_LOCK_BACKENDS or pass --backend, or make this an error with --require-shared\n$/;

/** Without the configuration of this process. */
function envOf(folder: string): Record<string, string> {
  return { HOME: folder, XDG_STATE_HOME: "", QUORUM_LOCK_BACKENDS: "", QUORUM_LOCK_CONFIG: "" };
}

/** Adds a line at its begin and its end. No other process may write in between. */
function section(log: string, seconds = "0.05"): readonly string[] {
  const script = `echo "in $QUORUM_LOCK_TOKEN" >> "$0"; sleep ${seconds}; echo "out $QUORUM_LOCK_TOKEN" >> "$0"`;
  return ["sh", "-c", script, log];
}

test("a command runs with nothing configured, says once where the lock is, and leaves a folder for this user alone", async ({
  cli,
  folder,
}) => {
  const expectFree = async (): Promise<void> => {
    const inspected = cli(["inspect", "hello"], { env: envOf(folder), cwd: folder });
    expect(await inspected.exited).toBe(0);
    expect(inspected.stdout()).toMatch(/^hello is free on this host \(no backend is configured\)/);
  };
  await expectFree();
  const run = cli(["run", "--key", "hello", "--", "echo", "locked"], { env: envOf(folder), cwd: folder });
  expect([await run.exited, run.stdout()]).toEqual([0, "locked\n"]);
  expect(run.stderr()).toMatch(SAYS);
  await expectFree();
  const state = join(folder, ".local", "state", "quorum-lock");
  expect(statSync(state).mode & 0o777).toBe(0o700);
  const xdg = cli(["run", "--key", "hello", "--", "true"], {
    env: { ...envOf(folder), XDG_STATE_HOME: join(folder, "xdg") },
    cwd: folder,
  });
  expect(await xdg.exited).toBe(0);
  expect(statSync(join(folder, "xdg", "quorum-lock")).mode & 0o777).toBe(0o700);
});

test("after kill -9 of a holder, its command is terminated, the lock expires, and the next token is higher", async ({
  cli,
  folder,
}) => {
  const log = join(folder, "log");
  const options = { env: envOf(folder), cwd: folder };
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

test("--require-shared refuses it, also as a variable or in a file, and nothing is made", async ({
  cli,
  folder,
}) => {
  const env = envOf(folder);
  writeFileSync(join(folder, "quorum-lock.yaml"), "requireShared: true\n");
  const ways: readonly (readonly [
    args: readonly string[],
    extra: Record<string, string>,
    cwd: string,
    place: string,
  ])[] = [
    [["--require-shared"], {}, "/", "option --require-shared"],
    [[], { QUORUM_LOCK_REQUIRE_SHARED: "true" }, "/", "variable QUORUM_LOCK_REQUIRE_SHARED"],
    [[], {}, folder, "quorum-lock.yaml:1:16: requireShared"],
  ];
  for (const [args, extra, cwd, place] of ways) {
    const run = cli(["run", ...args, "--key", "k", "--", "true"], { env: { ...env, ...extra }, cwd });
    expect(await run.exited).toBe(64);
    expect(run.stderr()).toMatch(/^quorum-lock: [^\n]+; got true, but none is configured\n$/);
    expect(run.stderr()).toContain(`${place} must be used with a shared backend`);
  }
  expect(() => statSync(join(folder, ".local"))).toThrow("ENOENT");
});

test("a folder in which others may write is refused", async ({ cli, folder }) => {
  const state = join(folder, ".local", "state", "quorum-lock");
  mkdirSync(state, { recursive: true });
  chmodSync(state, 0o777);
  const run = cli(["run", "--key", "k", "--", "true"], { env: envOf(folder), cwd: folder });
  expect(await run.exited).toBe(64);
  expect(run.stderr()).toMatch(
    /variable HOME must be a path where only this user can write to the lock directory .*chmod 700/,
  );
});

test("on a Node with node:sqlite it needs no package, and prints no warning of Node's", async ({
  folder,
}) => {
  const node = await runtime("node");
  const main = await bare(folder);
  const run = (): { stdout: string; stderr: string; status: number | null } =>
    spawnSync(node, [main, "run", "--key", "k", "--", "echo", "locked"], {
      encoding: "utf8",
      cwd: folder,
      env: { ...process.env, ...envOf(folder) },
      timeout: 30_000,
    });
  const { stdout, stderr, status } = run();
  expect([status, stdout]).toEqual([0, "locked\n"]);
  expect(stderr).toMatch(SAYS);
}, 400_000);

test.for([[["jobs"]], [["inspect", "k"]], [["run", "--key", "k", "--", "true"]]] as const)(
  "without a backend or a SQLite driver, %j first says to configure a backend",
  async ([args], { cli, folder }) => {
    const run = cli(args, { env: withoutNodeSqlite(folder), cwd: folder, main: await bare(folder) });
    expect(await run.exited).toBe(64);
    expect(run.stderr()).toMatch(
      /^quorum-lock: no backend is configured: set QUORUM_LOCK_BACKENDS .* or pass --backend\. To lock on this host only, use Node 22\.13 or newer .* npm install libsql.*\n$/,
    );
  },
);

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
  expect(existsSync(join(folder, ".local"))).toBe(false);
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
  return { ...envOf(folder), NODE_OPTIONS: `--require ${JSON.stringify(file)}` };
}

/** A copy of the command line without any database client. */
async function bare(folder: string): Promise<string> {
  const target = join(folder, "bare");
  cpSync(join(MAIN, "..", ".."), join(target, "dist"), { recursive: true });
  writeFileSync(join(target, "package.json"), '{ "type": "module", "version": "0.0.0" }');
  await linkPackages(target, DEPENDENCIES);
  return join(target, "dist", "cli", "main.js");
}

function linesOf(log: string): readonly string[] {
  try {
    return readFileSync(log, "utf8").split("\n").slice(0, -1);
  } catch {
    return [];
  }
}
