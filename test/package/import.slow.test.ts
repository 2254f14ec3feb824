/** Importing the package doesn't change the process. */
import { readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { DEPENDENCIES, install, root } from "./installed.js";

const { exports } = JSON.parse(readFileSync(`${root}package.json`, "utf8")) as { exports: object };
/** OpenTelemetry's effects are not ours. */
const SKIPPED = ["./package.json", "./opentelemetry"];
const entryPoints = Object.keys(exports)
  .filter((path) => !SKIPPED.includes(path))
  .map((path) => `quorum-lock${path.slice(1)}`);

const PROGRAM = `
import { createRequire } from "node:module";

// Reading this property makes a pipe non-blocking, after which readFileSync(0) throws EAGAIN.
let hasOpenedStdin = false;
Object.defineProperty(process, "stdin", { get: () => (hasOpenedStdin = true) });
const state = () => ({ hasOpenedStdin, globals: Object.keys(globalThis), events: process.eventNames(), env: { ...process.env } });

const before = state();
for (const name of ${JSON.stringify(entryPoints)}) {
  await import(name);
  createRequire(import.meta.url)(name);
}
console.log(JSON.stringify([before, state()]));
`;

test("no entry point loads a dependency, opens stdin, or adds a global, a listener or an environment variable", async () => {
  const project = await install([]);
  onTestFinished(() => project.remove());
  for (const name of DEPENDENCIES) await rm(join(project.dir, "node_modules", name));
  await project.write("program.mjs", PROGRAM);
  const [before, after] = JSON.parse(await project.run(process.execPath, ["program.mjs"])) as unknown[];
  expect(after).toEqual(before);
});
