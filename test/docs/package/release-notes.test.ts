import { execFile } from "node:child_process";
import { cp, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { root } from "./installed.js";

const SCRIPT = "scripts/release-notes.mjs";
const CHANGELOG = `# Changelog

## 1.2.3 - 2026-12-20

### Added

- A thing.

## 1.2.2

- Another thing.
`;

let folder: string;
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "quorum-lock-notes-"));
  await cp(join(root, SCRIPT), join(folder, SCRIPT));
  await writeFile(join(folder, "package.json"), '{ "version": "1.2.3" }');
});
afterAll(() => rm(folder, { recursive: true, force: true }));

async function notes(tag: string, changelog: string): Promise<string> {
  await writeFile(join(folder, "CHANGELOG.md"), changelog);
  return (await promisify(execFile)(process.execPath, [join(folder, SCRIPT), tag])).stdout;
}

test("the notes of a release are its section of the changelog", async () => {
  expect(await notes("v1.2.3", CHANGELOG)).toBe("### Added\n\n- A thing.\n");
});

test("a release stops if its tag is not the version, or if the changelog does not have it", async () => {
  await expect(notes("v1.2.2", CHANGELOG)).rejects.toThrow("package.json has the version 1.2.3");
  const unreleased = CHANGELOG.replace("1.2.3 - 2026-12-20", "Unreleased");
  await expect(notes("v1.2.3", unreleased)).rejects.toThrow('no section "## 1.2.3"');
});
