/**
 * Finds planted bugs that no longer fit the source. `npm run check` calls this, because the tests that hunt
 * these bugs take minutes, and run only at night.
 */
import { existsSync, readFileSync } from "node:fs";
import ts from "typescript-6";
import { SIMULATOR_EDITS } from "../../docs/.vitepress/simulator/edits.js";
import { ALL_BUGS } from "./all-bugs.js";
import type { Bug } from "./bug.js";
import { applyEdit, type Edit } from "./edit.js";

type Planted = Pick<Bug, "name" | "edits"> & Partial<Bug>;

export const ALL_PLANTED: readonly Planted[] = [
  ...ALL_BUGS,
  { name: "the simulator on the site", edits: SIMULATOR_EDITS },
];

const ROOT = new URL("../../", import.meta.url);
const NAME = /[#a-z_][\w$]*/gi;
const KEYWORDS = new Set(["true", "false", "if", "return"]);
const UNKNOWN_NAME =
  /^(?:Cannot find name|No value exists in scope for the shorthand property|Property(?= '#)) '([^']+)'/;

/** Describes what is wrong with a bug. An empty list means that the bug still applies. */
export function problemsOf({ edits, caughtBy }: Planted): readonly string[] {
  const testFiles = caughtBy !== undefined && "file" in caughtBy ? [caughtBy.file] : [];
  const missing = testFiles.filter((file) => !existsSync(new URL(file, ROOT)));
  return [...missing.map((file) => `${file} doesn't exist`), ...problemsOfEdits(edits)];
}

function problemsOfEdits(edits: readonly Edit[]): readonly string[] {
  const files = new Set(edits.map(({ file }) => file));
  return [...files].flatMap((file) => {
    try {
      const source = readFileSync(new URL(`${file}.ts`, ROOT), "utf8");
      const edited = edits.filter((edit) => edit.file === file).reduce(applyEdit, source);
      return crashesIn(edited, edits).map((crash) => `${file}.ts ${crash}`);
    } catch (error) {
      return [(error as Error).message];
    }
  });
}

/**
 * Finds syntax errors, and names that the edits use but the module doesn't declare. Such a bug would crash
 * instead of breaking its rule, and a test that only expects a failure would count the crash as a success.
 */
function crashesIn(source: string, edits: readonly Edit[]): readonly string[] {
  const file = ts.createSourceFile("edited.ts", source, ts.ScriptTarget.Latest);
  const options = { noLib: true, noResolve: true, types: [] };
  const host = { ...ts.createCompilerHost(options), getSourceFile: () => file };
  const program = ts.createProgram([file.fileName], options, host);
  const textOf = ({ messageText }: ts.Diagnostic): string =>
    ts.flattenDiagnosticMessageText(messageText, " ");

  const syntaxErrors = program
    .getSyntacticDiagnostics(file)
    .map((error) => `doesn't parse: ${textOf(error)}`);
  const usedNames = new Set(edits.flatMap(namesAddedBy));
  if (usedNames.size === 0) return syntaxErrors;

  const unknownNames = program
    .getSemanticDiagnostics(file)
    .flatMap((error) => UNKNOWN_NAME.exec(textOf(error))?.[1] ?? [])
    .filter((name) => usedNames.has(name));
  return [...syntaxErrors, ...unknownNames.map((name) => `doesn't declare ${name}`)];
}

function namesAddedBy({ find, put }: Edit): readonly string[] {
  const removed: readonly string[] = find.match(NAME) ?? [];
  const isBuiltIn = (name: string): boolean => KEYWORDS.has(name) || name in globalThis;
  return (put.match(NAME) ?? []).filter((name) => !removed.includes(name) && !isBuiltIn(name));
}
