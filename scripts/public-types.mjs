/**
 * Copies the declarations that the entry points need, and no others. One public type in an internal module
 * would otherwise bring along everything that the module exports, and everything that those exports import.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import ts from "typescript-6";

/** They are kept even if the statement that they precede is not. */
const DIRECTIVES = /^\/\/\/ <reference .*\n/gm;

/**
 * `names` are those of the entry points, such as "guard/redis". The compiler has already omitted what is
 * marked `@internal`.
 */
export function copyPublicTypes({ from, to, names }) {
  /** By path: the parsed file, and its statements and import specifiers that are needed. */
  const files = new Map();
  const fileAt = (path) => {
    if (!files.has(path)) {
      const source = ts.createSourceFile(path, readFileSync(path, "utf8"), ts.ScriptTarget.Latest, true);
      files.set(path, { source, needed: new Set() });
    }
    return files.get(path);
  };

  /**
   * Keeps what a file declares, imports or exports under `name`, and all that it refers to. Without a name,
   * keeps everything.
   */
  function keep(path, name) {
    const { source, needed } = fileAt(path);
    const fileOf = (specifier) => join(dirname(path), specifier.replace(/\.js$/, ".d.ts"));

    for (const statement of source.statements.filter(isExportOfAll)) {
      needed.add(statement);
      keep(fileOf(statement.moduleSpecifier.text), name);
    }
    for (const binding of source.statements.flatMap(bindingsOf)) {
      if (needed.has(binding.node) || (name !== undefined && binding.name !== name)) continue;
      needed.add(binding.node);

      if (binding.from === undefined) for (const used of namesIn(binding.node)) keep(path, used);
      else if (binding.from.startsWith(".")) keep(fileOf(binding.from), binding.original);
    }
  }
  for (const name of names) keep(join(from, `${name}.d.ts`));

  for (const [path, { source, needed }] of files) {
    const copy = join(to, relative(from, path));
    mkdirSync(dirname(copy), { recursive: true });
    const directives = source.text.match(DIRECTIVES)?.join("") ?? "";
    const kept = source.statements.map((statement) => neededText(statement, needed)).join("");
    // Without `export {}`, a declaration file exports all of its declarations.
    writeFileSync(copy, `${directives}${kept.replace(DIRECTIVES, "").trimStart()}\nexport {};\n`);
  }
}

/**
 * The names that a statement introduces. `from` and `original` are set for one that comes from another
 * module.
 */
function bindingsOf(statement) {
  if (isExportOfAll(statement)) return [];
  const from = statement.moduleSpecifier?.text;
  const specifiers = specifiersOf(statement);
  if (specifiers !== undefined) {
    return specifiers.map((node) => ({
      node,
      name: node.name.text,
      from,
      original: (node.propertyName ?? node.name).text,
    }));
  }
  if (from !== undefined)
    throw new Error(`only named imports and exports are supported: ${statement.getText()}`);

  const [declaration = statement] = statement.declarationList?.declarations ?? [];
  return [{ node: statement, name: declaration.name?.text }];
}

function isExportOfAll(statement) {
  return ts.isExportDeclaration(statement) && statement.exportClause === undefined;
}

function specifiersOf({ importClause, exportClause }) {
  return (importClause?.namedBindings ?? exportClause)?.elements;
}

/** Includes the names of properties and parameters, which at worst keeps too much. */
function namesIn(node) {
  if (ts.isImportTypeNode(node) && node.argument.literal.text.startsWith("."))
    throw new Error(`import this type by name: ${node.getText()}`);
  return ts.isIdentifier(node) ? [node.text] : node.getChildren().flatMap(namesIn);
}

function neededText(statement, needed) {
  const specifiers = specifiersOf(statement);
  if (specifiers === undefined) return needed.has(statement) ? statement.getFullText() : "";

  const kept = specifiers.filter((node) => needed.has(node)).map((node) => node.getText());
  if (kept.length === 0) return "";
  const start = statement.getFullStart();
  const text = statement.getFullText();
  return `${text.slice(0, specifiers.pos - start)} ${kept.join(", ")}${text.slice(specifiers.end - start)}`;
}
