import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type * as os from "node:os";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test, vi } from "vitest";
import { embeddedBackend, embeddedPath } from "../../../src/config/embedded.js";
import { openBackends } from "../../../src/config/open.js";
import type { InvalidConfigError } from "../../../src/errors/errors.js";

vi.mock("node:fs", { spy: true });
// As in a container whose user has no entry in /etc/passwd.
vi.mock("node:os", async (original) => ({
  ...(await original<typeof os>()),
  userInfo: () => {
    throw Object.assign(new Error("uv_os_get_passwd returned ENOENT"), { code: "ERR_SYSTEM_ERROR" });
  },
}));

const folder = mkdtempSync(join(tmpdir(), "quorum-lock-embedded-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

function refusal(run: () => unknown): InvalidConfigError {
  try {
    run();
  } catch (error) {
    return error as InvalidConfigError;
  }
  return expect.fail("it was not refused");
}

test.each([
  ["nothing", {}],
  ["nothing", { HOME: "" }],
  // The lock would depend on the working directory.
  ['"jobs"', { HOME: "jobs", XDG_STATE_HOME: "state" }],
])("the error says what to set for a user without a home folder: HOME is %s", (got, env) => {
  const error = refusal(() => embeddedPath(env));
  expect(error.code).toBe("INVALID_CONFIG");
  expect(error.message).toMatch(/^variable HOME must be .*XDG_STATE_HOME.*--backend or QUORUM_LOCK_BACKENDS/);
  expect(error.message).toContain(`got ${got}, and this user has no home directory`);
});

test("HOME or XDG_STATE_HOME is enough", () => {
  expect(embeddedPath({ HOME: "/h" })).toBe("/h/.local/state/quorum-lock/locks.db");
  expect(embeddedPath({ XDG_STATE_HOME: "/s" })).toBe("/s/quorum-lock/locks.db");
});

test("the error names a folder that cannot be made, the reason and the variable", () => {
  const file = join(folder, "file");
  writeFileSync(file, "");
  const inHome = refusal(() => embeddedBackend({ HOME: file })).message;
  expect(inHome).toMatch(/^variable HOME must be a writable directory/);
  expect(inHome).toContain(`got "${file}/.local/state/quorum-lock" (ENOTDIR: not a directory)`);
  const inState = refusal(() => embeddedBackend({ HOME: folder, XDG_STATE_HOME: file })).message;
  expect(inState).toMatch(/^variable XDG_STATE_HOME must be .*\(or configure a backend with --backend/);
});

test("another process may create the folder at the same moment", () => {
  const first = embeddedBackend({ HOME: folder });
  vi.mocked(existsSync).mockReturnValueOnce(false);
  expect(embeddedBackend({ HOME: folder })).toEqual(first);
});

test.each([
  ["missing/locks.db", "ENOENT: no such file"],
  [".local", ".*[Uu]nable to open"],
])("the error names %s, which SQLite cannot open, and the reason", async (name, reason) => {
  const path = join(folder, name);
  const place = { kind: "option", name: "--backend" } as const;
  const settings = { ...embeddedBackend({ HOME: folder }), path, place };
  await expect(openBackends([settings])).rejects.toMatchObject({
    code: "INVALID_CONFIG",
    message: expect.stringMatching(`^option --backend must be .*${name}" \\(${reason}`),
  });
});

test("on Windows, which has no user ids and shows every folder as writable, the folder is accepted", () => {
  const state = join(folder, "windows");
  mkdirSync(join(state, "quorum-lock"), { recursive: true });
  chmodSync(join(state, "quorum-lock"), 0o777);
  expect(refusal(() => embeddedBackend({ XDG_STATE_HOME: state })).message).toContain("chmod 700");
  const getuid = vi.spyOn(process, "getuid").mockImplementation(() => undefined as never);
  expect(embeddedBackend({ XDG_STATE_HOME: state }).kind).toBe("sqlite");
  getuid.mockRestore();
});
