/** A test file that no project includes would never run, and nobody would notice. */
import { execFileSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

function filesIn(folder: string): readonly string[] {
  const files = readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" });
  return files.filter((file) => /\.(ts|mjs)$/.test(file) && !file.includes("node_modules"));
}

test("every test file is either CPU-bound or a test of servers, and belongs to one run", () => {
  const projects = ["*:cpu", "*:servers", "site"].flatMap((name) => ["--project", name]);
  const args = ["node_modules/vitest/vitest.mjs", "list", "--filesOnly", "--json", ...projects];
  const listed = JSON.parse(execFileSync(process.execPath, args, { cwd: ROOT, encoding: "utf8" })) as {
    file: string;
  }[];

  const tests = ["test", "bench"].flatMap((folder) =>
    filesIn(folder).map((file) => join(ROOT, folder, file)),
  );
  expect(listed.map(({ file }) => file).toSorted()).toEqual(
    tests.filter((file) => file.endsWith(".test.ts")).toSorted(),
  );
});
