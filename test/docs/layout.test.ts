/** The tests are where test/README.md says. */
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** Unit tests of a topic that happens to have the name of an unrelated source file. */
const NAMESAKES = [
  "api/signals.test.ts",
  "jobs/schedule/slow/operations.test.ts",
  "recipes/long-locks.test.ts",
];

function filesIn(folder: string): readonly string[] {
  const files = readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" });
  return files.filter((file) => /\.(ts|mjs)$/.test(file) && !file.includes("node_modules"));
}

/** The folder in src/ that a file in test/unit is about. */
function mirroredFolder(file: string): string {
  return dirname(file.replace(/(^|\/)(slow|nightly)\//, "$1"));
}

test("no test asks whether it is night", () => {
  const FLAG = /\bis(Night|Nightly|Day)\b|env\W+\w*NIGHT|QUORUM_LOCK_(NIGHT|RANDOM_SEEDS)/;
  const asking = filesIn("test").filter((file) => FLAG.test(readFileSync(join(ROOT, "test", file), "utf8")));

  // This one only chooses a seed.
  expect(asking).toEqual(["tools/fast-check.ts"]);
});

test("every folder in test/unit exists in src", () => {
  const strays = filesIn("test/unit").filter((file) => !existsSync(join(ROOT, "src", mirroredFolder(file))));
  expect(strays).toEqual([]);
});

test("a unit test that is named after a source file is in that file's folder", () => {
  const sources = filesIn("src");
  const isMisplaced = (file: string): boolean => {
    const name = basename(file).replace(".test.ts", ".ts");
    const folders = sources.filter((source) => basename(source) === name).map((source) => dirname(source));
    return folders.length > 0 && !folders.includes(mirroredFolder(file));
  };

  const tests = filesIn("test/unit").filter((file) => file.endsWith(".test.ts"));
  expect(tests.filter(isMisplaced).toSorted()).toEqual(NAMESAKES);
});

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
