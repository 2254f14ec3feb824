/**
 * Writes the public API of the built package to test/docs/types/api-report.md, without comments. With
 * `--check`, it fails if that file is out of date. So every change to the API shows up in a diff, even one to
 * a type that is only used indirectly.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { format } from "oxfmt";
// TypeScript 7 has no compiler API.
import ts from "typescript-6";

const PAGE = "test/docs/types/api-report.md";
const root = fileURLToPath(new URL("..", import.meta.url));
const { name: packageName, exports } = JSON.parse(readFileSync(`${root}package.json`, "utf8"));
const entries = Object.entries(exports)
  .filter(([, { default: file }]) => file?.endsWith(".js"))
  .map(([path, { default: file }]) => ({
    name: `${packageName}${path.slice(1)}`,
    file: `${root}${file.slice(2).replace(/\.js$/, ".d.ts")}`,
  }));

const program = ts.createProgram(
  entries.map(({ file }) => file),
  { module: ts.ModuleKind.NodeNext, types: [], lib: ["lib.es5.d.ts"] },
);
const checker = program.getTypeChecker();
const printer = ts.createPrinter({ removeComments: true });

const resolved = (symbol) =>
  symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
const byName = (a, b) => (a.name === b.name ? 0 : a.name < b.name ? -1 : 1);

/** The top-level statements of this package that declare a symbol. */
function statementsOf({ declarations = [] }) {
  return declarations
    .map((node) => (ts.isVariableDeclaration(node) ? node.parent.parent : node))
    .filter(
      (node) => node.parent && ts.isSourceFile(node.parent) && /\/dist\/lib\//.test(node.parent.fileName),
    )
    .filter((node) => !node.parent.fileName.slice(root.length).includes("node_modules"));
}

function textOf(symbol, prefix) {
  return statementsOf(symbol)
    .map((node) => printer.printNode(ts.EmitHint.Unspecified, node, node.parent).replace(/^export /, ""))
    .map((text) => prefix + text)
    .join("\n");
}

function* symbolsUsedBy(node) {
  const symbol = ts.isIdentifier(node) ? checker.getSymbolAtLocation(node) : undefined;
  if (symbol !== undefined) yield resolved(symbol);
  for (const child of node.getChildren()) if (!ts.isJSDoc(child)) yield* symbolsUsedBy(child);
}

const exported = entries.map(({ name, file }) => ({
  name,
  symbols: checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file))).sort(byName),
}));
/** The entry point that lists a symbol in full; undefined for one that is only used by others. */
const homes = new Map();
for (const { name, symbols } of exported)
  for (const symbol of symbols.map(resolved)) if (!homes.has(symbol)) homes.set(symbol, name);
// This also visits the symbols that it adds.
for (const symbol of homes.keys()) {
  for (const used of statementsOf(symbol).flatMap((node) => [...symbolsUsedBy(node)])) {
    if (!homes.has(used) && statementsOf(used).length > 0) homes.set(used, undefined);
  }
}

function exportText(exportedAs, entry) {
  const symbol = resolved(exportedAs);
  if (homes.get(symbol) !== entry) return `export { ${exportedAs.name} } from "${homes.get(symbol)}";`;
  if (symbol.name === exportedAs.name) return textOf(symbol, "export ");
  return `${textOf(symbol, "")}\nexport { ${symbol.name} as ${exportedAs.name} };`;
}

const section = (title, texts) => `## ${title}\n\n\`\`\`typescript\n${texts.join("\n")}\n\`\`\`\n`;
const indirect = [...homes.keys()].filter((symbol) => homes.get(symbol) === undefined).sort(byName);
const report = [
  "# API report\n\nEverything that the package's types promise. `npm run docs` generates this page, and `npm run check` fails if it is out of date.\n",
  ...exported.map(({ name, symbols }) =>
    section(
      name,
      symbols.map((symbol) => exportText(symbol, name)),
    ),
  ),
  section(
    "Used by the above, but not exported",
    indirect.map((symbol) => textOf(symbol, "")),
  ),
].join("\n");

const { code } = await format(PAGE, report, { printWidth: 110 });
const path = `${root}${PAGE}`;
if (!process.argv.includes("--check")) writeFileSync(path, code);
else if (!existsSync(path) || readFileSync(path, "utf8").replaceAll("\r\n", "\n") !== code) {
  console.error(`The public API has changed. If you meant that, run npm run docs, and commit ${PAGE}`);
  process.exitCode = 1;
}
