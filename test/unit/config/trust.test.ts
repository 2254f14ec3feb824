/**
 * The quorum-lock.yaml of the working directory decides where passwords are sent, so it must be the user's
 * own.
 */
import { chmodSync, chownSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { devNull, tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { readFile } from "../../../src/config/file.js";

const OTHER_USER = 65_534;
const isRoot = process.getuid?.() === 0;
const before = process.cwd();
let folder: string;
let file: string;

// Other tests of this process must find their own working directory.
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "quorum-lock-trust-"));
  process.chdir(folder);
  file = join(folder, "quorum-lock.yaml");
  writeFileSync(file, "ttl: 3s\n", { mode: 0o644 });
});
afterEach(() => {
  process.chdir(before);
  rmSync(folder, { recursive: true, force: true });
});

const found = async (): Promise<number> => (await readFile(undefined, {})).settings.size;

describe.skipIf(process.platform === "win32")("the file of the working directory", () => {
  test("is read if only this user may write it, also through the user's own group", async () => {
    expect(await found()).toBe(1);
    chownSync(file, process.getuid?.() ?? 0, process.getgid?.() ?? 0);
    if (process.getuid?.() === process.getgid?.()) chmodSync(file, 0o664);
    expect(await found()).toBe(1);
  });

  test("is refused if everybody may write it, and the error says what to do", async () => {
    chmodSync(file, 0o666);
    await expect(found()).rejects.toThrow(expect.objectContaining({ code: "INVALID_CONFIG" }));
    await expect(found()).rejects.toThrow(/quorum-lock\.yaml.*chmod.*--config.*anyone can write/);
  });

  test("is refused in a folder where anyone can replace it", async () => {
    chmodSync(folder, 0o777);
    await expect(found()).rejects.toThrow(/anyone can replace it/);
    chmodSync(folder, 0o1777);
    expect(await found()).toBe(1);
  });

  test("is read on Windows, which has no user ids and shows every file as writable", async () => {
    chmodSync(file, 0o666);
    const getuid = vi.spyOn(process, "getuid").mockReturnValue(undefined as never);
    onTestFinished(() => getuid.mockRestore());
    expect(await found()).toBe(1);
  });

  test("is not skipped if it can't be read", async () => {
    rmSync(file);
    mkdirSync(file, { mode: 0o755 });
    await expect(found()).rejects.toThrow(
      "quorum-lock.yaml:1:1: the file must be a readable YAML file (EISDIR)",
    );
  });

  test("is not skipped if it is a link that leads nowhere", async () => {
    rmSync(file);
    symlinkSync("unmounted/locks.yaml", "quorum-lock.yml");
    await expect(found()).rejects.toThrow(
      "quorum-lock.yml:1:1: the file must be a readable YAML file (ENOENT)",
    );
  });

  test("is not skipped if the directory can't be entered, and the error says how to do without it", async () => {
    const directory = process.cwd();
    // This loads the parser, which the other user may not be allowed to read.
    await found();
    chmodSync(folder, 0);
    if (isRoot) process.seteuid?.(OTHER_USER);
    try {
      for (const env of [{}, { QUORUM_LOCK_CONFIG: "locks.yaml" }]) {
        const reading = readFile(undefined, env);
        await expect(reading).rejects.toMatchObject({ code: "INVALID_CONFIG" });
        await expect(reading).rejects.toThrow(
          `the working directory "${directory}" can't be entered (EACCES)`,
        );
        await expect(reading).rejects.toThrow(`set it to ${devNull}, or pass file: false`);
      }
      expect((await readFile(undefined, { QUORUM_LOCK_CONFIG: devNull })).settings.size).toBe(0);
    } finally {
      if (isRoot) process.seteuid?.(0);
      chmodSync(folder, 0o700);
    }
  });

  test("is read regardless of its permissions if it is named explicitly", async () => {
    chmodSync(file, 0o666);
    const named = { text: file, place: { kind: "option", name: "--config" } } as const;
    expect((await readFile(named, {})).settings.size).toBe(1);
    expect((await readFile(undefined, { QUORUM_LOCK_CONFIG: file })).settings.size).toBe(1);
  });
});

describe("the file of the working directory, to root", () => {
  beforeEach(({ skip }) => skip(!isRoot, "only root can change the owner of a file"));

  test("is rejected if it belongs to another user", async () => {
    chownSync(file, OTHER_USER, OTHER_USER);
    await expect(found()).rejects.toThrow(new RegExp(`belongs to user ${OTHER_USER}`));
  });

  test("is refused if another group may write it", async () => {
    chownSync(file, 0, 100);
    chmodSync(file, 0o664);
    await expect(found()).rejects.toThrow(/group 100 can write/);
  });

  test("is rejected if another user owns or can replace the target of a link", async () => {
    const elsewhere = join(folder, "elsewhere");
    mkdirSync(elsewhere);
    const target = join(elsewhere, "real.yaml");
    writeFileSync(target, "ttl: 3s\n");
    rmSync(file);
    symlinkSync(target, file);
    expect(await found()).toBe(1);
    chmodSync(elsewhere, 0o777);
    await expect(found()).rejects.toThrow(/elsewhere, where anyone can replace it/);
    chmodSync(elsewhere, 0o755);
    chownSync(target, OTHER_USER, OTHER_USER);
    await expect(found()).rejects.toThrow(/belongs to user/);
  });
});
