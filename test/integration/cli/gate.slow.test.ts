/** The gate in front of a command. Uses the build, because the relay runs as a separate process. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test, vi } from "vitest";
import type * as Gate from "../../../src/operator/cli/run/gate.js";

const built: string = new URL("../../../dist/operator/cli/run/gate.js", import.meta.url).href;
const { startGated } = (await import(built)) as typeof Gate;

const SECRET = "CORRECT-HORSE";

test.skipIf(process.platform !== "linux")(
  "shows no variable of the environment in the list of processes, whatever its name is",
  async () => {
    for (const name of ["PASSWORD", "spring.datasource.password"]) {
      const env = { [name]: SECRET };
      const script = `process.exit(process.env[${JSON.stringify(name)}] === "${SECRET.toLowerCase()}".toUpperCase() ? 7 : 1)`;
      const command = await startGated({ name: process.execPath, args: ["-e", script], env });
      // The kernel shows an empty command line until exec has finished.
      const shown = await vi.waitUntil(() => readFileSync(`/proc/${command.pid}/cmdline`, "utf8"), 5_000);
      expect(shown).toContain(process.execPath);
      expect(shown).not.toContain(SECRET);
      command.open();
      expect(await command.ended).toBe(7);
    }
  },
);

test("passes the variables of the command's own lock, and not those of an outer quorum-lock run", async () => {
  vi.stubEnv("QUORUM_LOCK_PERMIT", "1");
  vi.stubEnv("QUORUM_LOCK_TOKENS", "{}");
  vi.stubEnv("QUORUM_LOCK_TTL", "9s");
  const script = 'test "$QUORUM_LOCK_KEY$QUORUM_LOCK_PERMIT$QUORUM_LOCK_TOKENS$QUORUM_LOCK_TTL" = inner9s';
  const command = await startGated({ name: "sh", args: ["-c", script], env: { QUORUM_LOCK_KEY: "inner" } });
  vi.unstubAllEnvs();
  command.open();
  expect(await command.ended).toBe(0);
});

test("ends with the signal that ended the command", async () => {
  for (const signal of ["SIGTERM", "SIGKILL", "SIGUSR1"] as const) {
    const args = ["-c", `kill -s ${signal.slice(3)} $$`];
    const command = await startGated({ name: "sh", args, env: { "with-dash": "1" } });
    command.open();
    expect(await command.ended).toBe(128 + constants.signals[signal]);
  }
});

test.each([{ "with-dash": "1" }, {}] as Record<string, string>[])(
  "passes SIGUSR1 to the command, with %j and without a shell",
  async (env) => {
    const script =
      'process.on("SIGUSR1", () => process.exit(9)); setInterval(() => undefined, 1_000); fs.writeFileSync(process.argv[1], "")';
    const folder = mkdtempSync(join(tmpdir(), "quorum-lock-gate-"));
    const ready = join(folder, "ready");
    const args = ["-e", script, ready];
    const command = await startGated({ name: process.execPath, args, env }, join(folder, "no-shell"));
    command.open();
    await vi.waitUntil(() => existsSync(ready), { timeout: 30_000 });
    command.signal("SIGUSR1");
    expect(await command.ended).toBe(9);
    rmSync(folder, { recursive: true });
  },
);

test("a SIGTERM before the gate opens keeps the relay from starting the command", async () => {
  const command = await startGated({ name: "true", args: [], env: { "with-dash": "1" } });
  command.signal("SIGTERM");
  command.open();
  expect(await command.ended).toBe(143);
});

test("the relay doesn't repeat a SIGTERM that the whole group got", async () => {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-gate-"));
  const log = join(folder, "log");
  // With the relay stopped, its copy can't merge with the command's own.
  const script = `trap 'echo TERM >> "$0"' TERM; trap 'n=1' USR1; : > "$0"; until [ "$n" ]; do sleep 0.05; done 2> /dev/null; sleep 0.05`;
  const command = await startGated({ name: "sh", args: ["-c", script, log], env: { "with-dash": "1" } });
  command.open();
  await vi.waitUntil(() => existsSync(log), { timeout: 30_000 });
  process.kill(command.pid, "SIGSTOP");
  process.kill(-command.pid, "SIGTERM");
  await vi.waitUntil(() => readFileSync(log, "utf8") !== "", { timeout: 30_000 });
  process.kill(command.pid, "SIGCONT");
  command.signal("SIGUSR1");
  await command.ended;
  expect(readFileSync(log, "utf8")).toBe("TERM\n");
  rmSync(folder, { recursive: true });
});

test.each([
  [127, "missing", "/bin/no-such-shell\r"],
  [126, "not executable", "/etc/passwd"],
])("ends with %i if the interpreter of a script is %s", async (code, _, interpreter) => {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-gate-"));
  const name = join(folder, "script");
  writeFileSync(name, `#!${interpreter}\n`, { mode: 0o755 });
  for (const env of [{ "with-dash": "1" }, {}] as Record<string, string>[]) {
    const command = await startGated({ name, args: [], env });
    command.open();
    expect(await command.ended).toBe(code);
  }
  rmSync(folder, { recursive: true });
});

test("says that the arguments are too long", async () => {
  const started = startGated({ name: "true", args: ["x".repeat(200_000)], env: {} });
  await expect(started).rejects.toMatchObject({
    exitCode: 126,
    message: "cannot start the command: its arguments and environment are too long",
  });
});

test("gives Node's reason for any other failure to start", async () => {
  await expect(startGated({ name: "true", args: ["\0"], env: {} })).rejects.toThrow(
    /^cannot start the command: .*null bytes/,
  );
});

test("the relay doesn't run the command if quorum-lock dies before it has opened the gate", () => {
  const relay = fileURLToPath(new URL("relay.js", built));
  const args = ["-c", 'printf {} | "$0" "$1" echo ran 3<&0', process.execPath, relay];
  expect(spawnSync("sh", args, { encoding: "utf8" })).toMatchObject({ status: 0, stdout: "", stderr: "" });
});
