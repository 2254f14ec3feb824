/** With `--enable-source-maps`, a stack trace names the line in src/ instead of a line in a bundle. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { install, root, type Installed } from "./installed.js";

const CLI = "node_modules/quorum-lock/dist/bin/main.js";

const LOCK_EMPTY_KEY = `createLocker({ backends: [memory()] }).acquire("").catch((error) => console.log(error.stack));`;
const PROGRAMS = {
  "import.mjs": `
    import { createLocker } from "quorum-lock";
    import { memory } from "quorum-lock/memory";
    ${LOCK_EMPTY_KEY}`,
  "require.cjs": `
    const { createLocker } = require("quorum-lock");
    const { memory } = require("quorum-lock/memory");
    ${LOCK_EMPTY_KEY}`,
  // The CLI only prints a stack trace for an error that it doesn't expect.
  "break-json.cjs": `
    const { parse } = JSON;
    JSON.parse = (text) => {
      if (text.includes('"name": "quorum-lock"')) throw new Error("broken");
      return parse(text);
    };`,
};

let project: Installed;
beforeAll(async () => {
  project = await install([]);
  for (const [file, text] of Object.entries(PROGRAMS)) await project.write(file, text);
});
afterAll(() => project?.remove());

function runMapped(...args: readonly string[]): Promise<string> {
  return project.run(process.execPath, ["--enable-source-maps", ...args]);
}

/** How a stack trace names the first line of `file` that contains `code`. */
function placeOf(file: string, code: string): string {
  const lines = readFileSync(join(root, file), "utf8").split("\n");
  return `node_modules/quorum-lock/${file}:${lines.findIndex((line) => line.includes(code)) + 1}:`;
}

test.for(["import.mjs", "require.cjs"])("an error in %s names the line that threw it", async (program) => {
  expect(await runMapped(program)).toContain(placeOf("src/core/options/keys.ts", '"a non-empty string"'));
});

test("so does an internal error of the CLI", async () => {
  await expect(runMapped("--require", "./break-json.cjs", CLI, "--version")).rejects.toThrow(
    placeOf("src/operator/cli/dispatch.ts", "JSON.parse("),
  );
});

test("without them, an application's stack traces stay out of the CLI's folder", async () => {
  const stack = await project.run(process.execPath, ["import.mjs"]);
  expect(stack).toContain("/dist/lib/");
  expect(stack).not.toContain("/dist/bin/");
});

test("no map makes a bundler look for a source file, since the package has none", () => {
  const dist = join(project.dir, "node_modules/quorum-lock/dist");
  const maps = readdirSync(dist, { recursive: true, encoding: "utf8" }).filter((file) =>
    file.endsWith(".map"),
  );
  expect(maps).not.toEqual([]);

  for (const file of maps) {
    const { sources, sourcesContent } = JSON.parse(readFileSync(join(dist, file), "utf8")) as {
      readonly sources: readonly string[];
      readonly sourcesContent: unknown;
    };
    expect(sourcesContent).toEqual(sources.map(() => ""));
  }
});
