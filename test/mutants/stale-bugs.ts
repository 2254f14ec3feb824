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
const OPTIONS = { noLib: true, noResolve: true, types: [] };
const HOST = ts.createCompilerHost(OPTIONS);
const IN_SCOPE =
  ts.SymbolFlags.Variable | ts.SymbolFlags.Function | ts.SymbolFlags.Class | ts.SymbolFlags.Alias;
const NAME = /[#a-z_][\w$]*/gi;
const KEYWORDS = new Set(["true", "false", "if", "return"]);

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
  const parsing = {
    languageVersion: ts.ScriptTarget.Latest,
    jsDocParsingMode: ts.JSDocParsingMode.ParseNone,
  };
  const file = ts.createSourceFile("edited.ts", source, parsing);
  const program = ts.createProgram([file.fileName], OPTIONS, { ...HOST, getSourceFile: () => file });

  const syntaxErrors = program
    .getSyntacticDiagnostics(file)
    .map(({ messageText }) => `doesn't parse: ${ts.flattenDiagnosticMessageText(messageText, " ")}`);
  const uses = occurrencesIn(file, new Set(edits.flatMap(namesAddedBy)));
  if (uses.length === 0) return syntaxErrors;

  // Only these names are looked up, because checking the types of each edited module takes much longer.
  const checker = program.getTypeChecker();
  const unknown = uses.filter((name) => isUndeclared(name, checker));
  return [...syntaxErrors, ...unknown.map(({ text }) => `doesn't declare ${text}`)];
}

function occurrencesIn(file: ts.SourceFile, names: ReadonlySet<string>): readonly ts.MemberName[] {
  const found: ts.MemberName[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isMemberName(node) && names.has(node.text)) found.push(node);
    ts.forEachChild(node, visit);
  };
  if (names.size > 0) visit(file);
  return found;
}

function isUndeclared(name: ts.MemberName, checker: ts.TypeChecker): boolean {
  if (ts.isPrivateIdentifier(name)) {
    const declaresIt = (node: ts.Node): boolean =>
      ts.isClassLike(node) && node.members.some((member) => member.name?.getText() === name.text);
    return ts.findAncestor(name, declaresIt) === undefined;
  }

  const parent: ts.Node & { readonly name?: ts.Node; readonly propertyName?: ts.Node } = name.parent;
  const isPropertyOrDeclaration = parent.name === name || parent.propertyName === name;
  if (isPropertyOrDeclaration && !ts.isShorthandPropertyAssignment(parent)) return false;
  return checker.resolveName(name.text, name, IN_SCOPE, false) === undefined;
}

function namesAddedBy({ find, put }: Edit): readonly string[] {
  const removed: readonly string[] = find.match(NAME) ?? [];
  const isBuiltIn = (name: string): boolean => KEYWORDS.has(name) || name in globalThis;
  return (put.match(NAME) ?? []).filter((name) => !removed.includes(name) && !isBuiltIn(name));
}
