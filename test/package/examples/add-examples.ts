import { readFileSync } from "node:fs";
import { basename } from "node:path";
import ts from "typescript-6";
import { root, type Installed } from "../installed.js";

/** A file of examples/, such as "recipes/webhook.sql". */
export function readExample(file: string): string {
  return readFileSync(`${root}examples/${file}`, "utf8");
}

/** The types are checked by `package/examples.slow.test.ts`. */
export function withoutTypes(code: string): string {
  return ts.transpile(code, {
    module: ts.ModuleKind.ES2022,
    target: ts.ScriptTarget.ES2022,
    experimentalDecorators: true,
  });
}

/** Puts TypeScript examples into a project, so that Node can run them: "fencing/redis" becomes `redis.js`. */
export async function addExamples(
  project: Installed,
  names: readonly string[],
  edit = (code: string) => code,
): Promise<void> {
  await project.write("package.json", `{ "type": "module" }`);
  for (const name of names)
    await project.write(`${basename(name)}.js`, withoutTypes(edit(readExample(`${name}.ts`))));
}
